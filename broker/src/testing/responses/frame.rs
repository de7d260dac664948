//! Decodes and encodes the frames of a request and of its response.

use bytes::{Bytes, BytesMut};
use sordini_core::seam::{Body, Hidden, Part};
use sordini_wire::api::{ApiKey, request_header_version, response_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::{RequestHeader, ResponseHeader};
use sordini_wire::primitive::{self, DecodeError, Reader, Records, Str, Writer};
use std::ops::Range;

/// A request whose header is well-formed.
#[derive(Clone)]
pub struct Request {
    pub key: ApiKey,
    pub version: i16,
    /// The client ID.
    pub client: Str,
    correlation: i32,
    header: Bytes,
    /// What follows the header.
    pub body: Bytes,
}

/// A decoded response of the broker. Records that are still in files read as zeros.
pub struct Decoded<M> {
    pub message: M,
    pub files: Files,
}

/// The file parts of a response, and where they lie in the buffer that it was decoded from.
#[derive(Default)]
pub struct Files {
    buffer: Bytes,
    pub parts: Vec<Part>,
    ranges: Vec<Range<usize>>,
}

impl Request {
    /// Reads the header of a frame without its length.
    pub fn parse(frame: &Bytes) -> Option<Request> {
        let mut reader = Reader::new(frame.clone());
        let (key, version) = (ApiKey(reader.i16().ok()?), reader.i16().ok()?);
        let mut reader = Reader::new(frame.clone());
        let header = RequestHeader::decode(&mut reader, request_header_version(key, version)?);
        let RequestHeader { correlation_id: correlation, client_id, .. } = header.ok()?;
        let (header, body) = (frame.slice(..reader.position()), frame.slice(reader.position()..));
        let client = client_id.unwrap_or_default();
        Some(Request { key, version, client, correlation, header, body })
    }

    /// Its frame, without the length.
    pub fn pieces(&self) -> [&[u8]; 2] {
        [&self.header, &self.body]
    }

    pub(super) fn decode<M: Message>(&self) -> Result<M, DecodeError> {
        M::decode(&mut Reader::new(self.body.clone()), self.version)
    }

    /// The body of a request that has a [`Subject`](super::Subject).
    pub(super) fn message<M: Message>(&self) -> M {
        self.decode().expect("it was decoded before")
    }

    /// The same request with another body.
    pub(super) fn with<M: Message>(&self, message: &M) -> Request {
        Request { body: message.to_bytes(self.version), ..self.clone() }
    }

    fn response_header_version(&self) -> i16 {
        response_header_version(self.key, self.version).expect("the API is known")
    }

    /// A reader at the body of a response, of which `frame` is the start.
    pub(super) fn response_reader(&self, frame: &Bytes) -> Result<Reader, DecodeError> {
        let mut reader = Reader::trusted(frame.clone());
        reader.i32()?;
        ResponseHeader::decode(&mut reader, self.response_header_version())?;
        Ok(reader)
    }

    /// Decodes the broker's response to it.
    pub(super) fn response<M: Message>(&self, response: &Body) -> Decoded<M> {
        let mut buffer = BytesMut::zeroed(response.len() as usize);
        let (mut files, mut at) = (Files::default(), 0);
        for part in &response.parts {
            let range = at..at + part.len() as usize;
            at = range.end;
            match part {
                Part::Memory(bytes) | Part::Secret(Hidden(bytes)) => {
                    buffer[range].copy_from_slice(bytes);
                }
                Part::File { .. } => {
                    files.parts.push(part.clone());
                    files.ranges.push(range);
                }
            }
        }
        files.buffer = buffer.freeze();
        let reader = self.response_reader(&files.buffer);
        let message = reader.and_then(|mut reader| M::decode(&mut reader, self.version));
        Decoded { message: message.expect("the broker's responses are well-formed"), files }
    }

    /// The frame of a response to it. External records refer to `files`.
    pub(super) fn respond<M: Message>(&self, message: &M, files: &Files) -> Body {
        let header = ResponseHeader { correlation_id: self.correlation, ..Default::default() };
        let mut writer = Writer::frame();
        header.encode(&mut writer, self.response_header_version());
        message.encode(&mut writer, self.version);
        let parts = writer.finish().into_iter().map(|part| match part {
            primitive::Part::Bytes(bytes) => Part::Memory(bytes),
            primitive::Part::External { token, .. } => files.parts[token as usize].clone(),
        });
        Body { parts: parts.collect() }
    }
}

impl Files {
    /// Replaces the zeros in decoded records with references to their files.
    pub fn restore(&self, records: &mut Records) {
        let Some(bytes) = records.contiguous().filter(|bytes| !bytes.is_empty()) else { return };
        // Decoded records are a slice of the buffer.
        let mut at = bytes.as_ptr().addr() - self.buffer.as_ptr().addr();
        let (first, end) = (self.ranges.partition_point(|file| file.start < at), at + bytes.len());
        *records = Records::empty();
        for (token, file) in self.ranges.iter().enumerate().skip(first) {
            if file.end > end {
                break;
            }
            records.push_bytes(self.buffer.slice(at..file.start));
            records.push_external(token as u32, file.len() as u32);
            at = file.end;
        }
        records.push_bytes(self.buffer.slice(at..end));
    }
}

/// The first half of a frame, or less if that ends within a file part, which cannot be divided.
pub fn first_half(frame: Body) -> Body {
    let (mut left, mut half) = (frame.len() / 2, Body::default());
    for part in frame.parts {
        if part.len() > left {
            if let Part::Memory(bytes) | Part::Secret(Hidden(bytes)) = part {
                half.parts.push(Part::Memory(bytes.slice(..left as usize)));
            }
            break;
        }
        left -= part.len();
        half.parts.push(part);
    }
    half
}
