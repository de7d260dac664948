//! A proxy that makes a broker look like an older one, or like a hosted service.

use bytes::Bytes;
use sordini_client::connection::read_frame;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::message::api_versions::ApiVersionsResponse;
use sordini_wire::primitive::Reader;
use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// The highest version of each API, by key; -1 if it is absent.
pub type Versions = &'static [i16];

pub const KAFKA_2_4: Versions = &[
    8, 11, 5, 9, 4, 2, 6, 3, 8, 6, 3, 6, 4, 4, 4, 5, 3, 1, 3, 5, 4, 1, 2, 3, 1, 1, 1, 0, 2, 1, 1,
    1, 2, 1, 1, 1, 1, 1, 2, 1, 1, 1, 2, 2, 1, 0, 0, 0,
];
pub const LIKE_REDPANDA: Versions = &[
    7, 11, 4, 8, -1, -1, -1, -1, 8, 7, 3, 6, 4, 4, 4, 5, 4, 1, 3, 5, 4, 2, 3, 4, 3, 1, 3, -1, 3, 2,
    2, 2, 4, 2, -1, 2, 2, 3,
];
pub const LIKE_EVENT_HUBS: Versions = &[
    7, 6, 2, 5, -1, -1, -1, -1, 3, 3, 1, 4, 1, 1, 1, 1, 1, 1, 1, 2, 1, -1, 1, -1, -1, -1, -1, -1,
    -1, -1, -1, -1, 2, -1, -1, -1, 1, 0,
];

/// The connection, key and version of each request so far.
pub type Requests = Arc<Mutex<Vec<(usize, ApiKey, i16)>>>;

pub fn newest(versions: Versions, key: ApiKey) -> i16 {
    versions.get(key.0 as usize).copied().unwrap_or(-1)
}

pub fn start(listener: TcpListener, broker: SocketAddr, versions: Versions) -> Requests {
    let requests = Requests::default();
    let shared = requests.clone();
    thread::spawn(move || {
        for (number, client) in listener.incoming().map_while(Result::ok).enumerate() {
            let requests = shared.clone();
            let note =
                move |key, version| requests.lock().expect("a lock").push((number, key, version));
            thread::spawn(move || relay(client, TcpStream::connect(broker)?, versions, note));
        }
    });
    requests
}

fn relay(
    mut client: TcpStream,
    mut broker: TcpStream,
    versions: Versions,
    note: impl Fn(ApiKey, i16),
) -> io::Result<()> {
    let framed = |frame: &[u8]| [&(frame.len() as u32).to_be_bytes()[..], frame].concat();
    loop {
        let request = read_frame(&mut client)?;
        let [key, version] =
            [0_usize, 2].map(|at| i16::from_be_bytes([request[at], request[at + 1]]));
        broker.write_all(&framed(&request))?;
        let mut response = read_frame(&mut broker)?;
        if ApiKey(key) == ApiKey::API_VERSIONS {
            let body = limited(response.split_off(4), version, versions);
            response = [&response[..], &body[..]].concat().into();
        } else {
            note(ApiKey(key), version);
        }
        client.write_all(&framed(&response))?;
    }
}

/// It also drops the features, by which a Sordini is recognized.
fn limited(body: Bytes, version: i16, versions: Versions) -> Bytes {
    if version > newest(versions, ApiKey::API_VERSIONS) {
        let error_code = ErrorCode::UNSUPPORTED_VERSION.0;
        return ApiVersionsResponse { error_code, ..Default::default() }.to_bytes(0);
    }
    let response = ApiVersionsResponse::decode(&mut Reader::new(body), version);
    let mut api_keys = response.expect("a response").api_keys;
    api_keys.retain_mut(|api| {
        api.max_version = api.max_version.min(newest(versions, ApiKey(api.api_key)));
        api.max_version >= api.min_version
    });
    ApiVersionsResponse { api_keys, ..Default::default() }.to_bytes(version)
}
