//! The file format of a volume's backup, which is written and read as a stream.
//!
//! ```text
//! "BQVOLB\0\x01" | part: key, wrapped by the operator's secret (JSON) | sealed parts: VolumeBackupHeader, archive..., empty
//! ```
//! A part is `length: u32le | bytes`. Each sealed part is bound to the backup's name and to its position. Only the last
//! part of the archive is empty.

use super::Content;
use crate::error::BackupError;
use crate::scheduler::run_blocking;
use barque_proto::backup::v1::{CopyName, VolumeBackupHeader};
use barque_seal::{DataKey, OVERHEAD_BYTES, Sealer, WrappedKey};
use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use prost::Message as _;
use std::sync::Arc;

const MAGIC: &[u8; 8] = b"BQVOLB\0\x01";
const PART_BYTES_MAX: usize = 1 << 20;

/// Encrypts or decrypts the parts of one file, in order.
struct Cipher {
    sealer: Sealer,
    name: CopyName,
    position: u64,
}

impl Cipher {
    fn next_location(&mut self) -> String {
        self.position += 1;
        format!("{}/{}/{}", self.name.volume, self.name.id, self.position)
    }

    fn seal(&mut self, plaintext: &[u8]) -> Bytes {
        let mut part = Vec::with_capacity(4 + plaintext.len() + OVERHEAD_BYTES);
        part.extend(length(plaintext.len() + OVERHEAD_BYTES));

        let location = self.next_location();
        self.sealer.seal(&mut part, location.as_bytes(), |part| part.extend_from_slice(plaintext));
        part.into()
    }

    fn open(&mut self, mut part: BytesMut) -> Result<Bytes, BackupError> {
        let location = self.next_location();

        // The sealer passes on a part that is not encrypted, which anyone could have written.
        match self.sealer.open(&mut part, location.as_bytes()) {
            Ok(plaintext) if plaintext.start > 0 => Ok(part.freeze().slice(plaintext)),
            Ok(_) | Err(_) => Err(damaged("its contents have changed since it was written")),
        }
    }
}

/// Returns the file that contains `header` and `archive`.
pub(super) async fn seal(
    name: &CopyName,
    secret: Arc<[u8]>,
    header: &VolumeBackupHeader,
    archive: Content,
) -> Result<Content, BackupError> {
    let key = DataKey::generate();
    let mut cipher = Cipher { sealer: Sealer::new(key.clone()), name: name.clone(), position: 0 };
    let wrapped =
        run_blocking(move || serde_json::to_vec(&WrappedKey::new(&key, &secret)).map_err(damaged)).await?;
    let start =
        [&MAGIC[..], &length(wrapped.len()), &wrapped, &cipher.seal(&header.encode_to_vec())].concat();

    let split = |mut chunk: Bytes| {
        let next =
            move || (!chunk.is_empty()).then(|| Ok(chunk.split_to(chunk.len().min(PART_BYTES_MAX / 2))));
        stream::iter(std::iter::from_fn(next))
    };
    let plaintexts = archive.map_ok(split).try_flatten().chain(stream::iter([Ok(Bytes::new())]));
    let parts = plaintexts.map_ok(move |plaintext| cipher.seal(&plaintext));
    Ok(stream::iter([Ok(start.into())]).chain(parts).boxed())
}

/// Returns the header and the archive of `file`.
pub(super) async fn open(
    name: &CopyName,
    secret: Arc<[u8]>,
    file: Content,
) -> Result<(VolumeBackupHeader, Content), BackupError> {
    let mut reader = Reader { file, buffer: BytesMut::new() };
    if reader.take(MAGIC.len()).await? != MAGIC[..] {
        return Err(damaged("it is not the backup of a volume, or a later release has created it"));
    }

    let wrapped: WrappedKey = serde_json::from_slice(&reader.part().await?).map_err(damaged)?;
    let key = run_blocking(move || wrapped.open(&secret).map_err(|_| BackupError::WrongSecret)).await?;
    let mut cipher = Cipher { sealer: Sealer::new(key), name: name.clone(), position: 0 };
    let header = VolumeBackupHeader::decode(cipher.open(reader.part().await?)?).map_err(damaged)?;

    let archive = stream::try_unfold((reader, cipher), |(mut reader, mut cipher)| async {
        let plaintext = cipher.open(reader.part().await?)?;
        Ok((!plaintext.is_empty()).then_some((plaintext, (reader, cipher))))
    });
    Ok((header, archive.boxed()))
}

struct Reader {
    file: Content,
    buffer: BytesMut,
}

impl Reader {
    async fn part(&mut self) -> Result<BytesMut, BackupError> {
        let count = self.take(4).await?.get_u32_le() as usize;
        if count > PART_BYTES_MAX {
            return Err(damaged("a length is out of bounds"));
        }
        self.take(count).await
    }

    async fn take(&mut self, count: usize) -> Result<BytesMut, BackupError> {
        while self.buffer.len() < count {
            let chunk = self.file.try_next().await?.ok_or_else(|| damaged("it is truncated"))?;
            self.buffer.extend_from_slice(&chunk);
        }
        Ok(self.buffer.split_to(count))
    }
}

fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes()
}

fn damaged(reason: impl ToString) -> BackupError {
    BackupError::Damaged(reason.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: [u8; 32] = [7; 32];

    async fn read(volume: &str, secret: &[u8], file: &[u8]) -> Result<Vec<u8>, BackupError> {
        let name = CopyName { volume: volume.into(), id: "1".into() };
        let file = stream::iter([Ok(Bytes::copy_from_slice(file))]).boxed();

        let (_, archive) = open(&name, secret.into(), file).await?;
        Ok(archive.try_collect::<Vec<_>>().await?.concat())
    }

    #[tokio::test]
    async fn opens_only_an_intact_file_with_its_name_and_secret() {
        let name = CopyName { volume: "db".into(), id: "1".into() };
        let archive = stream::iter(["secret ", "", "rows"].map(|text| Ok(Bytes::from(text)))).boxed();
        let file = seal(&name, SECRET.into(), &VolumeBackupHeader::default(), archive).await.unwrap();
        let parts: Vec<Bytes> = file.try_collect().await.unwrap();
        let file = parts.concat();

        assert!(!file.windows(6).any(|part| part == b"secret"));
        assert_eq!(read("db", &SECRET, &file).await.unwrap(), b"secret rows");
        assert_eq!(read("db", &[8; 32], &file).await, Err(BackupError::WrongSecret));
        read("other", &SECRET, &file).await.unwrap_err();

        for position in (0..file.len()).step_by(3) {
            let mut changed = file.clone();
            changed[position] ^= 0x40;
            read("db", &SECRET, &changed).await.unwrap_err();
            read("db", &SECRET, &file[..position]).await.unwrap_err();
        }

        let without_part = [&parts[0][..], &parts[2], &parts[3]].concat();
        let with_plain_end = [&parts[0][..], &parts[1], &length(0)].concat();
        read("db", &SECRET, &without_part).await.unwrap_err();
        read("db", &SECRET, &with_plain_end).await.unwrap_err();
    }
}
