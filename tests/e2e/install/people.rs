//! The pages of the owner and of the person, typed on an installed federation. The person's laptop has only the package
//! `hanse-cli` and kubectl.

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::project;
use hanse_tests::machine::Machine;

use super::Site;
use crate::tour::{self, Step};

const OWNER: &str = "export KUBECONFIG=$PWD/hanse.yaml";
const FOUNDERS: [&str; 3] = ["eu-1", "eu-2", "eu-3"];

fn steps(page: &str) -> Result<Vec<Step>> {
    tour::steps(&std::fs::read_to_string(project().join(page))?)
}

/// Types a step after the lines `first`.
fn follow(machine: &Machine, first: &str, Step { command, expected }: &Step) -> Result<()> {
    let printed = machine.types(&format!("set +x; cd; exec 2>&1\n{first}\n{command}"))?;
    println!("$ {command}\n{printed}");
    ensure!(tour::first_missing(expected, &printed).is_none(), "{expected:?} is not in:\n{printed}");
    Ok(())
}

/// The owner types three commands, on the laptop of the page about installing.
pub(super) fn a_person_comes_and_goes(site: &Site, visitor: &Machine) -> Result<()> {
    let boats = std::fs::read_to_string(project().join("docs/tour/boats.yaml"))?;
    site.types(
        "laptop",
        &format!(
            "{OWNER}; hanse ws create acme --region us; hanse ws create harbour --region us
             hanse api publish -w root:harbour --export boats -f - <<'BOATS'\n{boats}\nBOATS
             hanse api bind root:harbour:boats -w root:acme"
        ),
    )?;
    let owner = steps("docs/operate/people.md")?;
    let [add, grant, remove] = owner.as_slice() else { anyhow::bail!("the owner types {} commands", owner.len()) };
    [add, grant].into_iter().try_for_each(|step| follow(&site.0["laptop"], OWNER, step))?;
    ensure!(site.types("laptop", "stat -c %a alice.yaml")?.trim() == "600");
    let file = site.types("laptop", "cat alice.yaml")?;
    visitor.types(&format!("cd; apt-get install -y ./hanse-cli_*.deb; cat >alice.yaml <<'FILE'\n{file}\nFILE"))?;
    visitor.types("! command -v hansed")?;
    let person = steps("docs/use/start.md")?;
    let (first, rest) = person.split_first().context("the page has steps")?;
    rest.iter().try_for_each(|step| follow(visitor, &first.command, step))?;

    for name in FOUNDERS {
        site.types(name, "systemctl kill --signal KILL hansed; systemctl stop hansed")?;
    }
    let step =
        |command: &str, expected: &str| Step { command: command.to_owned(), expected: vec![expected.to_owned()] };
    follow(visitor, &first.command, &step("hanse ws --via us; kubectl get boats", "ada"))?;
    follow(&site.0["laptop"], OWNER, remove)?;
    follow(visitor, &first.command, &step("kubectl get boats || true", "You must be logged in"))?;
    for name in FOUNDERS {
        site.types(name, "systemctl start --no-block hansed")?;
    }
    site.types("eu-1", "until hanse status && hanse user list >users && ! grep alice users; do sleep 0.5; done")?;
    follow(visitor, &first.command, &step("kubectl --context eu get --raw /api || true", "You must be logged in"))
}
