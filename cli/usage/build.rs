//! Embeds the commit in a release build. A debug build omits it, so that a new commit does not rebuild the programs.

use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output =
        Command::new("git").args(arguments).env("TZ", "UTC").output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn main() {
    let is_release = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let head = git(&["log", "-1", "--format=%H %cd", "--date=format-local:%Y-%m-%dT%H:%M:%SZ"]).filter(|_| is_release);
    let (commit, date) = head.as_ref().and_then(|head| head.split_once(' ')).unwrap_or_default();
    let suffix = if head.is_some() { format!(" ({commit:.7} {date:.10})") } else { String::new() };
    let watched = head.as_ref().and_then(|_| git(&["rev-parse", "--git-path", "logs/HEAD"]));
    println!("cargo::rerun-if-changed={}", watched.as_deref().unwrap_or("build.rs"));
    println!(
        "cargo::rustc-env=HANSE_COMMIT={commit}\ncargo::rustc-env=HANSE_DATE={date}\ncargo::rustc-env=HANSE_SUFFIX={suffix}"
    );
}
