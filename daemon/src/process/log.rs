//! The daemon's log: its filter and its two forms.

use std::{fmt, io};

use hanse_api_server::access_log::request_span;
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::config::LogFormat;

/// The libraries below say at `info` what only their authors need; and openraft at `warn`, many times a second, that a peer
/// does not answer, which the links tell once.
const LOG_DEFAULT: &str = "info,openraft=error,quinn=warn,quinn_proto=warn,rustls=warn";

/// Logs to the standard error, as `HANSE_LOG` says.
pub(crate) fn start(format: LogFormat) -> anyhow::Result<()> {
    let filter = match std::env::var("HANSE_LOG") {
        Ok(text) => EnvFilter::try_new(&text).map_err(|error| {
            anyhow::anyhow!("HANSE_LOG={text:?}: {error}: write for example info or info,hanse_raft=debug")
        })?,
        Err(_) => EnvFilter::new(LOG_DEFAULT),
    };
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr).with_ansi(false);
    match format {
        LogFormat::Text => log.map_event_format(InRequest).init(),
        LogFormat::Json => log.json().map_event_format(InRequest).init(),
    }
    Ok(())
}

/// Writes a line within the span of the request that has caused it. tracing lets the global subscriber be entered again while it
/// writes (`dispatcher::get_default`); one that is set for a scope would lose the span.
struct InRequest<F>(F);

impl<S, N, F> FormatEvent<S, N> for InRequest<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let _request = request_span().map(tracing::Span::entered);
        self.0.format_event(context, writer, event)
    }
}
