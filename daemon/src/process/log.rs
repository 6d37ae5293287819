//! The daemon's log: its filter and its two formats.

use std::{fmt, io};

use hanse_api_server::access_log::request_span;
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::config::LogFormat;

/// The default filter. At `info` these libraries log details that only their authors need. At `warn` openraft logs an
/// unresponsive peer many times a second, which the links report once.
const LOG_DEFAULT: &str = "info,openraft=error,quinn=warn,quinn_proto=warn,rustls=warn";

/// Starts logging to the standard error, filtered by `HANSE_LOG`.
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

/// Formats an event within the span of the request that caused it. tracing allows re-entering the global subscriber
/// while it writes (`dispatcher::get_default`); a scoped subscriber would lose the span.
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
