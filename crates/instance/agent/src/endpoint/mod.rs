//! What a task is told by its agent, as on Amazon's instances: who it is, what it uses, and the credentials of its role.
//!
//! Each container has a door of its own (`barque_runtime::Door`), so the agent knows who asks without being told, and nobody
//! can ask for another: the path names the container only because Amazon's clients expect it to. In network mode `awsvpc`
//! the containers of a task share their network and so their door, and in mode `host` all containers have that of the machine:
//! there the path tells which of them asks, and nobody else knows it.
//!
//! | path | answer |
//! |---|---|
//! | `/v4/ID`, `/v3/ID` | the container |
//! | `/v4/ID/task`, `/v3/ID/task`, `/v2/metadata` | its task; `/v4/ID/taskWithTags`, `/v3/ID/taskWithTags` with tags |
//! | `/v4/ID/stats`, `/v3/ID/stats` | what it uses, in the shape of Docker |
//! | `/v4/ID/task/stats`, `/v3/ID/task/stats`, `/v2/stats` | the same for all containers of its task |
//! | `/v2/metadata/RUNTIME-ID`, `/v2/stats/RUNTIME-ID` | a container of its task, by the id that the runtime has given to that |
//! | `/v2/credentials/ID` | credentials of the task's role |
//! | `/api/ID/task-protection/v1/state` | whether its task is protected from scaling in; PUT changes that |
//! | any, signed as AWS's clients sign | what a master answers |
//!
//! Map: `directions` the variables by which a container finds all this, `doors` opens and closes, `visitor` tells who asks,
//! `path_id` what paths call him, `closed` asks without a network; `metadata_file` tells the same in a file, where that is wanted; the others answer.

mod closed;
mod credentials;
mod directions;
mod document;
mod doors;
mod metadata_file;
mod path_id;
mod protection;
mod relay;
mod routes;
mod state;
mod stats;
mod visitor;

pub use closed::ClosedDoors;
pub(crate) use directions::Directions;
pub(crate) use doors::serve;
pub(crate) use metadata_file::MetadataFiles;
pub(crate) use relay::connect_for_calls;
pub(crate) use state::{Endpoint, Given, OpenDoors};

pub(crate) use document::{Network, Volume, volumes};
