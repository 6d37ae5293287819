//! `hanse review`: what a region that continues from an older state has found in the other regions' copies of it.

use clap::Args;
use serde::Deserialize;
use serde_json::json;

use crate::client::{self, Client, ClientError};
use crate::output;
use crate::people::known;
use crate::people::lost::{self, LostPerson};

#[derive(Debug, Args)]
pub(crate) struct ReviewCommand {
    /// The region [default: that of the asked daemon]
    #[arg(long, value_name = "NAME")]
    region: Option<String>,
    /// End the review: `hanse status` stops warning, and the lost users that you have not taken back are forgotten
    #[arg(long)]
    confirm: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Response {
    region: String,
    review: Review,
}

#[derive(Debug, Deserialize)]
struct Review {
    repeated: Vec<Item>,
    undecided: Vec<Item>,
    people: Vec<LostPerson>,
    waiting: Vec<String>,
    copied_at: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Item {
    workspace: Option<String>,
    text: String,
}

impl ReviewCommand {
    pub(crate) fn run(&self, client: &Client, as_json: bool) -> Result<String, ClientError> {
        let request = json!({"request": if self.confirm { "confirm-review" } else { "review" }});
        let response = known(client.of_region(self.region.as_deref())?.ask(&request))?;
        if as_json {
            return Ok(format!("{response:#}\n"));
        }

        let response: Response = client::read(&response)?;
        let (text, region) = (response.describe(), &response.region);
        Ok(match (text.is_empty(), self.confirm) {
            (true, _) => format!("region {region} has nothing to review\n{}", response.limit()),
            (false, true) => format!("{text}{}the review of region {region} is confirmed\n", response.limit()),
            (false, false) => response.with_advice(),
        })
    }
}

impl Response {
    /// The lists, each under its heading. Empty if there is nothing to review.
    fn describe(&self) -> String {
        let Review { repeated, undecided, people, waiting, .. } = &self.review;
        let section = |heading: &str, items: &[Item]| {
            let line = |item: &Item| match &item.workspace {
                Some(workspace) => format!("{workspace}: {}", item.text),
                None => item.text.clone(),
            };
            let lines: String = items.iter().map(|item| format!("  {}", output::lines(&[line(item)]))).collect();
            if items.is_empty() { String::new() } else { format!("{heading}\n{lines}") }
        };

        let mut text = section("later changes that the region has repeated:", repeated);
        text += &section("what it cannot decide, and has left as it was:", undecided);
        if !people.is_empty() {
            text += "users and issuers that only other regions had; `hanse user restore` takes them back:\n";
            text += &lost::table(people);
        }
        if !waiting.is_empty() {
            text += &format!("not compared yet, and may know of further changes: {}\n", waiting.join(", "));
        }
        text
    }

    /// The regions that have not been compared yet.
    pub(crate) fn waiting(&self) -> &[String] {
        &self.review.waiting
    }

    /// The lists, how far the copies have reached, and what to type next.
    pub(crate) fn with_advice(&self) -> String {
        let (text, region) = (self.describe(), &self.region);
        if text.is_empty() {
            return self.limit();
        }
        format!("{text}{}when you have dealt with it: hanse review --region {region} --confirm\n", self.limit())
    }

    fn limit(&self) -> String {
        self.review.copied_at.as_ref().map_or_else(String::new, |time| {
            format!("the newest copy in another region was of {time}: if anybody has revoked access after that time, repeat it\n")
        })
    }
}
