//! The virtual workspace of the schemas that a workspace has bound.

use super::*;
use crate::tenants::ACCESS;

#[tokio::test(start_paused = true)]
async fn a_reader_of_bindings_reads_the_bound_schemas_and_no_others() {
    let all = bound(&Value::Null).await;
    let (eu, us) = (&all[0], &all[1]);
    eu.define(ACME, &schema("a", "Raft")).await;
    us.define(GLOBEX, &schema("own", "Canoe")).await;
    let (provider, consumer) = (eu.id(ACME).await, us.id(GLOBEX).await);
    let service = format!("//services/apiresourceschema/{consumer}");
    let (token, schemas) = (eu.account_token(ACME).await, format!("{V1}/apiresourceschemas"));
    us.get_by(&token, &format!("{service}/clusters/*{schemas}")).await.failure(403);
    let account = format!("system:kcp:serviceaccount:{provider}:default:default");
    us.grant(GLOBEX, &account, ACCESS).await;
    us.get_by(&token, &format!("{service}/clusters/*{schemas}")).await.failure(403);
    us.grant_role(GLOBEX, &account, &role("reader", "get", "apis.kcp.io", "apibindings")).await;

    let original = eu.get(&format!("{ACME}{schemas}/a.boats.sea.example.com")).await.expect(200);
    for region in &all {
        for place in [format!("{service}/clusters/*"), format!("{service}/clusters/{consumer}"), service.clone()] {
            let list = region.get_by(&token, &format!("{place}{schemas}")).await.expect(200);
            assert_eq!(field(&list, "name"), ["a.boats.sea.example.com"]);
            let one = region.get_by(&token, &format!("{place}{schemas}/a.boats.sea.example.com")).await.expect(200);
            assert_eq!([&one["kind"], &one["spec"]], [&original["kind"], &original["spec"]]);
            assert_eq!(one["metadata"]["annotations"]["kcp.io/cluster"], provider);
            let served = region.get_by(&token, &format!("{place}{V1}")).await.expect(200)["resources"].take();
            assert_eq!(served.as_array().unwrap().len(), 1);
            assert_eq!(served[0]["verbs"], json!(["get", "list", "watch"]));
        }
        for (line, status) in [
            (format!("GET {service}{schemas}/a.rafts.sea.example.com"), 404),
            (format!("GET {service}{schemas}/own.canoes.sea.example.com"), 404),
            (format!("GET {service}/clusters/{provider}{schemas}"), 404),
            (format!("GET {service}/api/v1/secrets"), 404),
            (format!("GET {service}/apis/tenancy.kcp.io/v1alpha1/workspaces"), 404),
            (format!("GET {service}/access/who-can"), 404),
            (format!("POST {service}{schemas}"), 405),
            (format!("DELETE {service}{schemas}/a.boats.sea.example.com"), 405),
        ] {
            assert_eq!(region.by(&token, &line, &Value::Null).await.status, status, "{line}");
        }
    }

    let mut watch = us.open_as(&format!("GET {service}{schemas}?watch=1"), &token).await;
    assert_eq!(watch.shown(1).await, ["ADDED a.boats.sea.example.com"]);
    eu.post(&format!("{ACME}{EXPORTS}"), &export_of("rafts", &["a.rafts"])).await.expect(201);
    rest(&all).await;
    us.bind("rafts").await;
    assert_eq!(watch.next().await.unwrap()["object"]["code"], 410);
    assert_eq!(field(&us.get_by(&token, &format!("{service}{schemas}")).await.expect(200), "name").len(), 2);
}
