//! The [`ObjectStore`] interface.

use crate::catalog::{self, Catalog};
use crate::write::Write;
use crate::{Blobs, read};
use barque_proto::blobs::v1::File;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyMode, CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    Result, UploadPart,
};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

const NAME: &str = "blob store";

impl std::fmt::Display for Blobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(NAME)
    }
}

#[tonic::async_trait]
impl ObjectStore for Blobs {
    async fn put_opts(&self, location: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        if matches!(options.mode, PutMode::Update(_)) || !options.attributes.is_empty() {
            return Err(not_implemented("put with a conditional update or attributes"));
        }
        let mut write = Write::start(self).await.map_err(generic)?;
        for data in payload {
            write.append(data).await.map_err(generic)?;
        }
        commit(write, location, options.mode == PutMode::Create).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        if !options.attributes.is_empty() {
            return Err(not_implemented("put_multipart with attributes"));
        }
        let write = tokio::sync::Mutex::new(Some(Write::start(self).await.map_err(generic)?));
        Ok(Box::new(Upload {
            location: location.clone(),
            parts: Arc::new(Parts { queued: Mutex::default(), write }),
        }))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if options.version.is_some() {
            return Err(not_implemented("get with a version"));
        }
        let failed = |error| at(location, error);
        let file = Catalog::current(&self.replica).await.and_then(|catalog| catalog.get(location.as_ref()));
        let file = file.map_err(generic)?.ok_or_else(|| failed(io::ErrorKind::NotFound.into()))?;
        let meta = meta(location.clone(), &file);
        options.check_preconditions(&meta)?;
        let range = match &options.range {
            _ if options.head => 0..0,
            Some(range) => range.as_range(file.size_bytes).map_err(generic)?,
            None => 0..file.size_bytes,
        };
        let content = read::open(self.masters(), &file, range.clone()).await.map_err(failed)?;
        let payload = GetResultPayload::Stream(content.map_err(generic).boxed());
        Ok(GetResult { payload, meta, range, attributes: Default::default(), extensions: Default::default() })
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let blobs = self.clone();
        let deleted = locations.and_then(move |location| {
            let blobs = blobs.clone();
            async move { blobs.delete_object(location.as_ref()).await.map(|()| location).map_err(generic) }
        });
        deleted.boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let replica = self.replica.clone();
        let prefix = prefix.filter(|prefix| !prefix.as_ref().is_empty()).map(|prefix| format!("{prefix}/"));
        let objects = async move { Catalog::current(&replica).await?.list(prefix.unwrap_or_default()).await };
        let describe = |(name, file): (String, File)| Ok(meta(Path::parse(name)?, &file));
        objects
            .map_ok(move |objects| stream::iter(objects).map(describe))
            .map_err(generic)
            .try_flatten_stream()
            .boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let depth = prefix.map_or(0, |prefix| prefix.parts().count()) + 1;
        let all: Vec<ObjectMeta> = self.list(prefix).try_collect().await?;
        let (objects, nested): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|object| object.location.parts().count() == depth);
        let prefixes: BTreeSet<Path> =
            nested.iter().map(|object| object.location.parts().take(depth).collect()).collect();
        Ok(ListResult {
            common_prefixes: prefixes.into_iter().collect(),
            objects,
            extensions: Default::default(),
        })
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let mut content = self.get(from).await?.into_stream();
        let mut write = Write::start(self).await.map_err(generic)?;
        while let Some(data) = content.try_next().await? {
            write.append(data).await.map_err(generic)?;
        }
        commit(write, to, options.mode == CopyMode::Create).await.map(drop)
    }
}

impl Blobs {
    /// Deletes an object if it exists. The other masters delete their copies during their next repair.
    async fn delete_object(&self, name: &str) -> io::Result<()> {
        if let Some(file) = Catalog::current(&self.replica).await?.get(name)? {
            catalog::delete(&self.replica, name).await?;
            self.disk.remove(file.id).await;
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Upload {
    location: Path,
    parts: Arc<Parts>,
}

/// Parts are ordered by the calls of `put_part`, whose futures may be polled in any order.
#[derive(Debug)]
struct Parts {
    queued: Mutex<Vec<Bytes>>,
    /// `None` once the upload has ended, or a part has failed or been cancelled.
    write: tokio::sync::Mutex<Option<Write>>,
}

impl Parts {
    /// Takes the write from its locked slot and appends the queued parts.
    async fn flush(&self, slot: &mut Option<Write>) -> Result<Write> {
        let queued = std::mem::take(&mut *self.queued.lock());
        let mut write = slot.take().ok_or_else(|| generic("the upload has ended or failed"))?;
        for data in queued {
            write.append(data).await.map_err(generic)?;
        }
        Ok(write)
    }
}

#[tonic::async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        self.parts.queued.lock().extend(data);
        let parts = Arc::clone(&self.parts);
        let flushed = async move {
            let mut slot = parts.write.lock().await;
            *slot = Some(parts.flush(&mut slot).await?);
            Ok(())
        };
        flushed.boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let write = self.parts.flush(&mut *self.parts.write.lock().await).await?;
        commit(write, &self.location, false).await
    }

    async fn abort(&mut self) -> Result<()> {
        self.parts.write.lock().await.take();
        Ok(())
    }
}

async fn commit(write: Write, location: &Path, must_be_new: bool) -> Result<PutResult> {
    match write.commit(location.as_ref(), must_be_new).await {
        Ok(file) => Ok(PutResult { e_tag: Some(file.id), version: None, extensions: Default::default() }),
        Err(error) => Err(at(location, error)),
    }
}

fn meta(location: Path, file: &File) -> ObjectMeta {
    let last_modified = (UNIX_EPOCH + Duration::from_millis(file.created_at_ms)).into();
    ObjectMeta { location, last_modified, size: file.size_bytes, e_tag: Some(file.id.clone()), version: None }
}

fn at(location: &Path, error: io::Error) -> Error {
    let path = location.to_string();
    if error.kind() == io::ErrorKind::NotFound {
        Error::NotFound { path, source: error.into() }
    } else if error.kind() == io::ErrorKind::AlreadyExists {
        Error::AlreadyExists { path, source: error.into() }
    } else {
        generic(error)
    }
}

pub(crate) fn generic(source: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Generic { store: NAME, source: source.into() }
}

fn not_implemented(operation: &str) -> Error {
    Error::NotImplemented { operation: operation.to_owned(), implementer: NAME.to_owned() }
}
