//! Producers of a load: one request, built once, sent again and again to one partition after the
//! other. Its records are dated anew every second, so that old ones are old to the broker too.

use super::engine::{AnswerValue, Exchange};
use super::share::Share;
use super::stage::Stage;
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use sordini_client::check_code;
use sordini_client::connection::{encode, read_frame};
use sordini_client::producer::{Acks, produce_request};
use sordini_client::transport::Transport;
use sordini_wire::api::ApiKey;
use sordini_wire::batch::BatchView;
use sordini_wire::message::Message;
use sordini_wire::message::header::ResponseHeader;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::{Part, Reader};
use std::io::Write;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Where the correlation id stands in a frame: behind length, key and version.
const CORRELATION_AT: usize = 8;

/// A producer.
pub struct Producer {
    frame: Vec<u8>,
    version: i16,
    /// Where the partition's number stands in the frame.
    partition_at: usize,
    /// The partitions that it writes to, and which one is next.
    partitions: Vec<i32>,
    next: usize,
    step: usize,
    correlation: i32,
    answered: i32,
    worth: AnswerValue,
    /// Where the batch is in the frame.
    batch: Range<usize>,
    dated: Instant,
}

/// How long records have the same date.
const DATED_FOR: Duration = Duration::from_secs(1);

impl Producer {
    /// The producer of a share: those who share partitions take turns on each.
    pub fn new(stage: &Stage, share: &Share, load: &Payload) -> Result<Producer> {
        let topic = &stage.topics[share.topic];
        let request = |index| produce_request(topic, index, load.batch.clone(), load.acks);
        let version = stage.produce_version;
        let frame = joined(&request(0), version);
        let other = joined(&request(i32::from_be_bytes([1; 4])), version);
        let differs = frame.iter().zip(&other).position(|(a, b)| a != b);
        let len = load.batch.len();
        let at = frame.windows(len).position(|bytes| bytes == load.batch);
        let at = at.context("the batch is in the request")?;
        let partitions = share.partitions.clone();
        Ok(Producer {
            partition_at: differs.context("the partition is in the request")?,
            frame,
            version,
            next: share.place % partitions.len(),
            step: (share.of % partitions.len()).max(1),
            partitions,
            correlation: 0,
            answered: 0,
            worth: AnswerValue { records: load.records, bytes: load.batch.len() as u64 },
            batch: at..at + len,
            dated: Instant::now(),
        })
    }
}

impl Producer {
    /// Sends one request over a socket that blocks, and waits for its answer.
    pub fn once(&mut self, socket: &mut Transport) -> Result<()> {
        socket.write_all(self.request())?;
        let frame = read_frame(socket)?;
        self.answer(frame)?;
        Ok(())
    }

    /// Gives the records the time of now.
    fn date(&mut self) {
        self.dated = Instant::now();
        let batch = &mut self.frame[self.batch.clone()];
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // Base and largest timestamp: all records of a load have the same.
        batch[27..35].copy_from_slice(&(now.as_millis() as i64).to_be_bytes());
        batch.copy_within(27..35, 35);
        let crc = BatchView::parse(batch).expect("it was built as one").compute_crc();
        batch[17..21].copy_from_slice(&crc.to_be_bytes());
    }
}

/// What every producer of a load sends.
#[derive(Clone, Debug)]
pub struct Payload {
    /// The batch.
    pub batch: Bytes,
    /// Records in it.
    pub records: u64,
    /// All replicas or the leader.
    pub acks: Acks,
}

impl Exchange for Producer {
    fn request(&mut self) -> &[u8] {
        if self.dated.elapsed() > DATED_FOR {
            self.date();
        }
        self.correlation += 1;
        put(&mut self.frame, CORRELATION_AT, self.correlation);
        put(&mut self.frame, self.partition_at, self.partitions[self.next]);
        self.next = (self.next + self.step) % self.partitions.len();
        &self.frame
    }

    fn answer(&mut self, frame: Bytes) -> Result<AnswerValue> {
        self.answered += 1;
        let mut reader = open(frame, ApiKey::PRODUCE, self.version, self.answered)?;
        let answer = ProduceResponse::decode(&mut reader, self.version)?;
        for result in answer.responses.iter().flat_map(|t| &t.partition_responses) {
            check_code(result.error_code, result.error_message.as_deref(), || {
                format!("produce to partition {}", result.index)
            })?;
        }
        Ok(self.worth)
    }
}

/// The body of an answer, once its header is the right one.
pub fn open(frame: Bytes, key: ApiKey, version: i16, correlation: i32) -> Result<Reader> {
    let mut reader = Reader::new(frame);
    let api = key.api().expect("an API of Kafka's");
    let header = ResponseHeader::decode(&mut reader, api.response_header_version(version))?;
    ensure!(
        header.correlation_id == correlation,
        "expected correlation ID {correlation}, got {}",
        header.correlation_id
    );
    Ok(reader)
}

/// A request as one frame.
pub fn joined<R: sordini_client::Request>(request: &R, version: i16) -> Vec<u8> {
    let mut frame = Vec::new();
    for part in encode(request, version, 0).expect("its topic was created") {
        if let Part::Bytes(bytes) = part {
            frame.extend_from_slice(&bytes);
        }
    }
    frame
}

/// Overwrites four bytes.
pub fn put(frame: &mut [u8], at: usize, value: i32) {
    frame[at..at + 4].copy_from_slice(&value.to_be_bytes());
}
