//! Tests of accidents that happen to a daemon's files and disks in operation.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::binary;
use hanse_tests::federation::Federation;
use hanse_tests::needs;

use crate::load::Load;
use crate::members::{dies, until};
use crate::{CONFIGMAPS, WORKSPACES, configmap, eventually, names, runtime, workspace};

/// Types lines in the federation's directory, behind a command such as `unshare`; gives what they print.
fn typed(federation: &Federation, before: &str, lines: &str) -> Result<String> {
    let script = format!("PATH={}:$PATH\n{lines}", binary("")?.display());
    let mut command = Command::new("timeout");
    command.arg("120").args(before.split_whitespace()).args(["bash", "-exc", &script]);
    let output = command.current_dir(federation.path()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn data_and_keys_are_for_their_owner_only_and_a_start_repairs_them() -> Result<()> {
    let mut federation = Federation::up("eu", 1)?;
    let open = "find eu-1/data eu-1/*.key eu-1/*.sock pki/tokens.csv -perm /077";
    assert_eq!(typed(&federation, "", open)?, "");
    federation.kill("eu-1")?;
    typed(&federation, "", "chmod -R a+rX eu-1/*.key pki/tokens.csv eu-1/data/{log,snapshot}; chmod 755 eu-1/data")?;
    federation.start("eu-1")?;
    runtime()?.block_on(federation.ready("eu-1"))?;
    assert_eq!(typed(&federation, "", open)?, "");
    ensure!(fs::read_to_string(federation.path().join("eu-1/hansed.log"))?.contains("for its owner only now"));
    federation.stop()?;
    typed(&federation, "", "chmod a+r pki/*.key kubeconfig")?;
    federation.up_again()?;
    assert_eq!(typed(&federation, "", "find pki/*.key kubeconfig -perm /077")?, "");
    Ok(())
}

#[test]
#[ignore = "needs kubectl, and the right to mount"]
fn restore_and_recover_work_on_a_mount_point_that_is_short_of_room_and_inodes() -> Result<()> {
    needs::programs(&["kubectl"])?;
    let mut federation = Federation::up("eu", 1)?;
    let own_mounts = "unshare --map-root-user --mount";
    typed(&federation, own_mounts, "mount -t tmpfs none pki")
        .context("this test needs the right to mount: run it as root, or allow user namespaces")?;
    typed(&federation, "", "kubectl --kubeconfig kubeconfig create cm kept; hanse --data-dir . backup region --to b")?;
    federation.stop()?;
    let lines = r#"export KUBECONFIG=$PWD/kubeconfig; cd eu-1; trap 'kill $(jobs -p) || true' EXIT
        serves() { until kubectl get cm kept; do sleep 0.2; done; kill $!; wait; }
        mount -t tmpfs -o size=1m,nr_inodes=100 none data; mkdir data/lost+found
        hansed restore --from ../b --config hansed.toml && exit 1
        [ "$(ls data)" = lost+found ]
        mount -o remount,size=4g data
        hansed restore --from ../b --config hansed.toml
        hansed run --config hansed.toml & serves
        hansed recover --config hansed.toml --force | grep data/before-
        ls data/before-*/log/* data/lost+found
        touch data/junk{1..100} 2>/dev/null || true
        hansed run --config hansed.toml >said 2>&1 &
        until grep 'waits for room' said; do sleep 0.2; done
        rm data/junk*; serves"#;
    typed(&federation, own_mounts, lines).map(drop)
}

#[test]
#[ignore = "slow: runs alone, because a starved leader compares its replicas less often"]
fn serial_status_names_the_replica_whose_state_differs() -> Result<()> {
    let mut federation = Federation::up("eu", 3)?;
    runtime()?.block_on(async {
        let client = federation.client("eu-3")?;
        client.post(CONFIGMAPS, &configmap("word", "plumless")).await?.ok()?;
        client.get(CONFIGMAPS).await?.ok()?;
        federation.terminate("eu-3")?;
        // The two words have the same CRC-32, so the log's checksums still hold.
        typed(&federation, "", "LC_ALL=C sed -i s/plumless/buckeroo/ eu-3/data/log/*")?;
        federation.start("eu-3")?;
        federation.ready("eu-3").await?;
        let load = Load::start(&federation, &["eu-1"], "load")?;
        let mut shown = String::new();
        let mut found = || {
            until("a replica is found to differ", || {
                shown = typed(&federation, "", "hanse --data-dir . status || echo exit $?")?;
                Ok(shown.contains("hanse members remove eu-3"))
            })
        };
        // Under load, a round can meet the replicas at different indexes.
        let under_load = found();
        load.end().await?;
        println!("under load: {under_load:?}");
        found()?;
        ensure!(shown.matches("its state differs").count() == 1 && shown.contains("exit 3"), "{shown}");
        // The leader knows it before the replica does.
        let outvoted = federation.client("eu-3")?;
        for _ in 0..600 {
            if !outvoted.get("/readyz").await?.status.is_success() {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        }
        for (daemon, is_ready) in [("eu-1", true), ("eu-2", true), ("eu-3", false)] {
            assert_eq!(federation.client(daemon)?.get("/readyz").await?.status.is_success(), is_ready, "{daemon}");
            assert_eq!(federation.client(daemon)?.get(CONFIGMAPS).await?.status.is_success(), is_ready, "{daemon}");
        }
        Ok(())
    })
}

#[test]
#[ignore = "slow: restarts a federation from a copy"]
fn a_region_whose_machine_was_put_back_joins_the_tree_again_with_all_that_others_saw() -> Result<()> {
    let mut federation = Federation::up("eu,us,ap", 1)?;
    let make = async |federation: &Federation, name: &str| {
        federation.client("eu-1")?.post(WORKSPACES, &workspace(name, Some("eu"))).await?.ok()
    };
    let lists = async |federation: &Federation, daemon: &str, all: &str| {
        federation.ready(daemon).await?;
        eventually(all, &federation.client(daemon)?, WORKSPACES, |list| names(list).concat() == all).await
    };
    runtime()?.block_on(async {
        make(&federation, "a").await?;
        federation.terminate("eu-1")?;
        typed(&federation, "", "cp -a eu-1 image")?;
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;
        for (name, witness, all) in [("b", "us-1", "ab"), ("c", "ap-1", "abc")] {
            make(&federation, name).await?;
            lists(&federation, witness, all).await?;
            federation.terminate(witness)?;
        }
        federation.terminate("eu-1")?;
        typed(&federation, "", "rm -r eu-1; mv image eu-1")?;
        federation.start("eu-1")?;
        federation.ready("eu-1").await?;
        // It takes the sequence of `b`: only the hash tells `us` from `eu`. Later, `ap` holds an older generation.
        make(&federation, "d").await?;
        federation.start("us-1")?;
        lists(&federation, "us-1", "abd").await?;
        federation.start("ap-1")?;
        for daemon in ["ap-1", "eu-1", "us-1"] {
            let list = lists(&federation, daemon, "abcd").await?;
            assert_eq!(
                [0, 1, 2, 3].map(|at| list["items"][at].to_string().contains("ContentLost")),
                [false, true, true, false]
            );
        }
        until("status tells", || {
            Ok(federation.status("us-1")?.to_string().matches("the trees were joined").count() == 2)
        })
    })
}

#[test]
#[ignore = "slow: stops and recovers a region"]
fn a_replica_whose_group_has_lost_its_writes_stays_stopped_until_it_is_recovered() -> Result<()> {
    let mut federation = Federation::up("eu", 3)?;
    let write = async |federation: &Federation, daemon: &str, name: &str| {
        federation.ready(daemon).await?;
        eventually("it is led", &federation.client(daemon)?, CONFIGMAPS, |_| true).await?;
        federation.client(daemon)?.post(CONFIGMAPS, &configmap(name, "x")).await?.ok()
    };
    runtime()?.block_on(async {
        ["eu-1", "eu-3"].iter().try_for_each(|name| federation.terminate(name))?;
        typed(&federation, "", "cp -a eu-3 image")?;
        federation.start("eu-3")?;
        write(&federation, "eu-2", "precious").await?;
        // The second write makes sure that the log of eu-2 knows the first as committed.
        write(&federation, "eu-2", "behind").await?;
        ["eu-2", "eu-3"].iter().try_for_each(|name| federation.terminate(name))?;
        typed(&federation, "", "rm -r eu-3; mv image eu-3")?;
        ["eu-1", "eu-3"].iter().try_for_each(|name| federation.start(name))?;
        write(&federation, "eu-1", "later").await?;
        // Its term must be above all that eu-2 has seen, or the log ids of the two histories are alike.
        for to in ["eu-3", "eu-1", "eu-3", "eu-1"] {
            typed(&federation, "", &format!("hanse --data-dir . members transfer-leader {to}"))?;
        }
        federation.start("eu-2")?;
        dies(&federation, "eu-2", "the group goes on without entry")?;
        ["eu-1", "eu-3"].iter().try_for_each(|name| federation.terminate(name))?;
        federation.start("eu-2")?;
        dies(&federation, "eu-2", "has stopped for good")?;
        typed(&federation, "", "hansed recover --config eu-2/hansed.toml --force")?;
        federation.start("eu-2")?;
        federation.ready("eu-2").await?;
        federation.client("eu-2")?.get(&format!("{CONFIGMAPS}/precious")).await?.ok().map(drop)
    })
}
