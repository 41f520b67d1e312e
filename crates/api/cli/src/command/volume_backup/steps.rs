//! Shows the progress of a backup, a restore or a move.

use crate::error::Error;
use barque_proto::control::v1::VolumeOperationProgress;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::time::Duration;
use tonic::Streaming;

const WITH_SIZE: &str = "{spinner} {msg} {wide_bar} {bytes}/{total_bytes} ({bytes_per_sec}, {eta})";
const WITHOUT_SIZE: &str = "{spinner} {msg} ({elapsed})";
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Draws a progress bar on a terminal, and returns the first message without progress, which is the result.
pub(super) async fn follow<M>(
    mut messages: Streaming<M>,
    take_progress: impl Fn(&mut M) -> Option<VolumeOperationProgress>,
) -> Result<M, Error> {
    let bar = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
    bar.enable_steady_tick(TICK_INTERVAL);

    while let Some(mut message) = messages.message().await? {
        let Some(progress) = take_progress(&mut message) else { return Ok(message) };
        let template = if progress.total_bytes > 0 { WITH_SIZE } else { WITHOUT_SIZE };

        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.set_message(progress.step);
        bar.set_length(progress.total_bytes.max(progress.done_bytes));
        bar.set_position(progress.done_bytes);
    }
    Err(Error::NotReached(
        "the master ended the operation without a result; check `barque volume ls`".to_owned(),
    ))
}
