//! The stream format of a pass. Decoding validates every name and length.
//!
//! ```text
//! pass = MAGIC previous-ID ID (change | file)*    up to the LEAVE of the root; a previous ID of 0 starts over
//! file = FILE place attributes size is-delta (DATA offset bytes | HOLE start end)* END
//! ```
//!
//! Numbers are big-endian, and a byte string follows its 32-bit length. Nodes of different versions exchange this format, so a
//! change needs another `MAGIC`.

use super::{
    attributes::Attributes,
    blocks::{BLOCK_BYTES, Block},
    replica::{Change, Place, Special},
};
use rustix::fs::FileType;
use std::{
    collections::BTreeMap,
    ffi::{CString, OsString},
    io::{self, BufRead, BufReader, BufWriter, Read, Write},
    num::NonZeroU64,
    os::unix::ffi::{OsStrExt, OsStringExt},
};

const MAGIC: [u8; 8] = *b"shoalmr1";

const ENTER: u8 = 1;
const LEAVE: u8 = 2;
const KEEP: u8 = 3;
const LINK: u8 = 4;
const SPECIAL: u8 = 5;
const FILE: u8 = 6;
const DATA: u8 = 7;
const HOLE: u8 = 8;
const END: u8 = 9;

const NAME_BYTES_MAX: usize = 255;
const TARGET_BYTES_MAX: usize = 4096;
/// Linux's limit for one xattr value, and for the list of a file's xattr names.
const XATTR_BYTES_MAX: usize = 64 << 10;
/// The limit for all xattr values of a file.
const XATTR_TOTAL_BYTES_MAX: usize = 8 << 20;

/// A decoded step of a pass.
pub(super) enum Message {
    Change(Change),
    /// Blocks follow. A delta omits those that the previous pass left in the file.
    File {
        place: Place,
        attributes: Attributes,
        size: u64,
        is_delta: bool,
    },
}

pub(super) struct Encoder<'a>(BufWriter<&'a mut dyn Write>);

impl<'a> Encoder<'a> {
    pub fn new(stream: &'a mut dyn Write) -> Self {
        Self(BufWriter::with_capacity(4 * BLOCK_BYTES, stream))
    }

    pub fn header(&mut self, previous: Option<NonZeroU64>, pass: NonZeroU64) -> io::Result<()> {
        self.0.write_all(&MAGIC)?;
        self.u64(previous.map_or(0, NonZeroU64::get))?;
        self.u64(pass.get())
    }

    pub fn change(&mut self, change: &Change) -> io::Result<()> {
        match change {
            Change::Enter(name) => {
                self.u8(ENTER)?;
                self.bytes(name.as_bytes())
            }
            Change::Leave(attributes) => {
                self.u8(LEAVE)?;
                self.attributes(attributes)
            }
            Change::Keep(name) => {
                self.u8(KEEP)?;
                self.bytes(name.as_bytes())
            }
            Change::Link { name, inode } => {
                self.u8(LINK)?;
                self.bytes(name.as_bytes())?;
                self.bytes(inode.as_bytes())
            }
            Change::Special { place, special, attributes } => {
                self.u8(SPECIAL)?;
                self.place(place)?;
                self.attributes(attributes)?;
                self.u32(special.device.0)?;
                self.u32(special.device.1)?;
                self.bytes(special.target.as_bytes())
            }
        }
    }

    pub fn file(
        &mut self,
        place: &Place,
        attributes: &Attributes,
        size: u64,
        is_delta: bool,
    ) -> io::Result<()> {
        self.u8(FILE)?;
        self.place(place)?;
        self.attributes(attributes)?;
        self.u64(size)?;
        self.u8(is_delta.into())
    }

    pub fn block(&mut self, block: &Block<'_>) -> io::Result<()> {
        match block {
            Block::Data { offset, bytes } => {
                self.u8(DATA)?;
                self.u64(*offset)?;
                self.bytes(bytes)
            }
            Block::Hole(range) => {
                self.u8(HOLE)?;
                self.u64(range.start)?;
                self.u64(range.end)
            }
        }
    }

    pub fn end_file(&mut self) -> io::Result<()> {
        self.u8(END)
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.0.flush()
    }

    fn place(&mut self, place: &Place) -> io::Result<()> {
        let (Place::Entry(name) | Place::Linked(name)) = place;
        self.u8(matches!(place, Place::Linked(_)).into())?;
        self.bytes(name.as_bytes())
    }

    fn attributes(&mut self, attributes: &Attributes) -> io::Result<()> {
        let Attributes { mode, uid, gid, mtime, xattrs } = attributes;
        self.u64(mtime.0.cast_unsigned())?;
        for number in [mtime.1, *mode, *uid, *gid, xattrs.len() as u32] {
            self.u32(number)?;
        }
        for (name, value) in xattrs {
            self.bytes(name.as_bytes())?;
            self.bytes(value)?;
        }
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.u32(bytes.len() as u32)?;
        self.0.write_all(bytes)
    }

    fn u8(&mut self, number: u8) -> io::Result<()> {
        self.0.write_all(&[number])
    }

    fn u32(&mut self, number: u32) -> io::Result<()> {
        self.0.write_all(&number.to_be_bytes())
    }

    fn u64(&mut self, number: u64) -> io::Result<()> {
        self.0.write_all(&number.to_be_bytes())
    }
}

pub(super) struct Decoder<'a> {
    stream: BufReader<&'a mut dyn Read>,
    /// The data of the last block.
    data: Vec<u8>,
}

impl<'a> Decoder<'a> {
    pub fn new(stream: &'a mut dyn Read) -> Self {
        Self { stream: BufReader::new(stream), data: Vec::new() }
    }

    /// Returns the IDs of the previous pass and of this one.
    pub fn header(&mut self) -> io::Result<(Option<NonZeroU64>, NonZeroU64)> {
        require(self.array::<8>()? == MAGIC, "format: run the same version on both nodes")?;
        let previous = NonZeroU64::new(self.u64()?);
        Ok((previous, NonZeroU64::new(self.u64()?).ok_or_else(|| invalid("pass ID"))?))
    }

    pub fn message(&mut self) -> io::Result<Message> {
        let change = match self.u8()? {
            ENTER => Change::Enter(self.name()?),
            LEAVE => Change::Leave(self.attributes()?),
            KEEP => Change::Keep(self.name()?),
            LINK => Change::Link { name: self.name()?, inode: self.name()? },
            SPECIAL => {
                let (place, attributes) = (self.place()?, self.attributes()?);
                let kind = FileType::from_raw_mode(attributes.mode);
                let is_special =
                    !matches!(kind, FileType::RegularFile | FileType::Directory | FileType::Unknown);
                require(is_special, "file type")?;
                let device = (self.u32()?, self.u32()?);
                let target =
                    CString::new(self.bytes(TARGET_BYTES_MAX)?).map_err(|_| invalid("link target"))?;
                Change::Special { place, special: Special { device, target }, attributes }
            }
            FILE => {
                let (place, attributes) = (self.place()?, self.attributes()?);
                return Ok(Message::File { place, attributes, size: self.u64()?, is_delta: self.flag()? });
            }
            _ => return Err(invalid("message type")),
        };
        Ok(Message::Change(change))
    }

    /// Returns the next block of a file that has `size` bytes.
    pub fn block(&mut self, size: u64) -> io::Result<Option<Block<'_>>> {
        match self.u8()? {
            DATA => {
                let offset = self.u64()?;
                self.data = self.bytes(BLOCK_BYTES)?;
                require(offset <= size && self.data.len() as u64 <= size - offset, "block offset")?;
                Ok(Some(Block::Data { offset, bytes: &self.data }))
            }
            HOLE => {
                let (start, end) = (self.u64()?, self.u64()?);
                require(start < end && end <= size, "hole")?;
                Ok(Some(Block::Hole(start..end)))
            }
            END => Ok(None),
            _ => Err(invalid("block type")),
        }
    }

    /// Fails unless the stream ends here.
    pub fn finish(mut self) -> io::Result<()> {
        require(self.stream.fill_buf()?.is_empty(), "end")
    }

    fn place(&mut self) -> io::Result<Place> {
        let (is_linked, name) = (self.flag()?, self.name()?);
        Ok(if is_linked { Place::Linked(name) } else { Place::Entry(name) })
    }

    fn name(&mut self) -> io::Result<CString> {
        let name = self.bytes(NAME_BYTES_MAX)?;
        require(!matches!(name.as_slice(), b"" | b"." | b"..") && !name.contains(&b'/'), "file name")?;
        CString::new(name).map_err(|_| invalid("file name"))
    }

    fn attributes(&mut self) -> io::Result<Attributes> {
        let mtime = (self.u64()?.cast_signed(), self.u32()?);
        require(mtime.1 < 1_000_000_000, "mtime")?;
        let (mode, uid, gid) = (self.u32()?, self.u32()?, self.u32()?);
        // chown ignores an ID of -1.
        require(uid != u32::MAX && gid != u32::MAX, "owner")?;
        let (mut xattrs, mut name_bytes, mut value_bytes) = (BTreeMap::new(), 0, 0);
        for _ in 0..self.u32()? {
            let (name, value) = (self.bytes(NAME_BYTES_MAX)?, self.bytes(XATTR_BYTES_MAX)?);
            name_bytes += name.len() + 1;
            value_bytes += value.len();
            require(name_bytes <= XATTR_BYTES_MAX && value_bytes <= XATTR_TOTAL_BYTES_MAX, "xattr size")?;
            xattrs.insert(OsString::from_vec(name), value);
        }
        Ok(Attributes { mode, uid, gid, mtime, xattrs })
    }

    fn bytes(&mut self, max: usize) -> io::Result<Vec<u8>> {
        let length = self.u32()? as usize;
        require(length <= max, "length")?;
        let mut bytes = vec![0; length];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn flag(&mut self) -> io::Result<bool> {
        let flag = self.u8()?;
        require(flag <= 1, "flag")?;
        Ok(flag == 1)
    }

    fn u8(&mut self) -> io::Result<u8> {
        self.array().map(u8::from_be_bytes)
    }

    fn u32(&mut self) -> io::Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn u64(&mut self) -> io::Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        self.stream.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::new(error.kind(), "the stream is truncated"),
            _ => error,
        })
    }
}

fn require(is_valid: bool, what: &str) -> io::Result<()> {
    if is_valid { Ok(()) } else { Err(invalid(what)) }
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the stream has an invalid {what}"))
}
