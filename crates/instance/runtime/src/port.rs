//! Byte streams to ports inside containers.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional stream whose directions can be closed independently.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A connection to a port inside a container.
pub type PortStream = Box<dyn Duplex>;
