//! Redacts clients' secrets from a recording.
//!
//! Passwords, proofs and tokens are in the requests whose row of `api::TABLE` names `secrets`, and
//! in old clients' bare SASL frames. The machine gets such a frame in a piece of its own, and the
//! recording gets it with zeros in their place. Everything else passes unchanged. Of a peer's
//! frames, only a forwarded request and a mirror's credentials can have a secret.

use crate::api::{self, sasl_handshake};
use crate::peers::frame::{self, Frame};
use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;

/// The frames of a peer that can have a secret.
const SECRET_KINDS: [u8; 3] = [frame::REQUEST, frame::REQUEST_WITH_GROUPS, frame::CREDENTIALS];

/// What the next frame of a connection is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sender {
    /// A client's request.
    Client,
    /// A client's token, and nothing else.
    Token,
    /// A frame of the peer protocol.
    Peer,
}

/// A piece of what a client has sent.
#[derive(Debug)]
pub(super) struct Piece {
    /// For the machine.
    pub bytes: BytesMut,
    /// For the recording, if that is something else.
    pub shown: Option<BytesMut>,
}

/// How far a connection is with its frames.
#[derive(Clone, Debug)]
pub(super) enum Stream {
    /// These are the first bytes of the next one: its length, and its API key and version.
    Head(SmallVec<[u8; 8]>),
    /// So many bytes are yet to come of one that anybody may see. After a `greeting`, the next one
    /// may be bare.
    Open { left: usize, greeting: bool },
    /// A frame with secrets, which is `held` until its `left` bytes have arrived.
    Secret { head: SmallVec<[u8; 8]>, sender: Sender, left: usize, held: BytesMut },
}

impl Default for Stream {
    fn default() -> Stream {
        Stream::Head(SmallVec::new())
    }
}

impl Stream {
    /// Takes the next piece out of `bytes`; none if all of it is held until more comes.
    pub fn next(&mut self, bytes: &mut BytesMut, sender: Sender) -> Option<Piece> {
        let is_bare = sender == Sender::Token;
        let mut at = 0;
        while at < bytes.len() {
            match self {
                Stream::Head(head) => {
                    let length = head.first_chunk().map(|length| u32::from_be_bytes(*length));
                    let length = length.map(|length| length as usize);
                    let wanted = if is_bare { 4 } else { 4 + length.unwrap_or(0).min(4) };
                    if head.len() < wanted {
                        head.push(bytes[at]);
                        at += 1;
                        continue;
                    }
                    let left = length.unwrap_or(0) + 4 - head.len();
                    let key = head.get(4..6).map(|key| i16::from_be_bytes([key[0], key[1]]));
                    let is_secret = match sender {
                        Sender::Client => key.is_some_and(has_secrets),
                        Sender::Token => true,
                        Sender::Peer => head.get(4).is_some_and(|kind| SECRET_KINDS.contains(kind)),
                    };
                    if is_secret && left > 0 {
                        let head = std::mem::take(head);
                        *self = Stream::Secret { head, sender, left, held: BytesMut::new() };
                        if at > 0 {
                            break;
                        }
                    } else {
                        *self = Stream::Open { left, greeting: key == Some(sasl_handshake::KEY) };
                    }
                }
                Stream::Open { left, greeting } => {
                    let taken = (*left).min(bytes.len() - at);
                    (at, *left) = (at + taken, *left - taken);
                    if *left == 0 {
                        let greeting = *greeting;
                        *self = Stream::default();
                        if greeting {
                            break;
                        }
                    }
                }
                Stream::Secret { head, sender, left, held } => {
                    let taken = (*left).min(bytes.len());
                    held.unsplit(bytes.split_to(taken));
                    *left -= taken;
                    if *left > 0 {
                        return None;
                    }
                    let piece = redact(head.get(4..).unwrap_or_default(), held, *sender);
                    *self = Stream::default();
                    return Some(piece);
                }
            }
        }
        (at > 0).then(|| Piece { bytes: bytes.split_to(at), shown: None })
    }

    /// The recording has ended: puts the held bytes back in front of `bytes`.
    pub fn release(self, bytes: &mut BytesMut) {
        if let Stream::Secret { mut held, .. } = self {
            held.unsplit(std::mem::take(bytes));
            *bytes = held;
        }
    }
}

/// The rest of a frame that began with `head`. If it cannot be decoded, its secrets cannot be
/// located: the machine and the recording then both get zeros, which the machine rejects.
fn redact(head: &[u8], held: &mut BytesMut, sender: Sender) -> Piece {
    let mut shown = BytesMut::zeroed(held.len());
    let mut bytes = held.split();
    if sender == Sender::Token {
        return Piece { bytes, shown: Some(shown) };
    }
    let frame = Bytes::from([head, &bytes].concat());
    match if sender == Sender::Peer { forwarded_secrets(&frame) } else { secrets(&frame) } {
        Some(secrets) => {
            shown.copy_from_slice(&bytes);
            let begins = frame.as_ptr().addr() + head.len();
            for secret in secrets.iter().filter(|secret| !secret.is_empty()) {
                let at = secret.as_ptr().addr() - begins;
                shown[at..at + secret.len()].fill(0);
            }
        }
        None => bytes.fill(0),
    }
    Piece { bytes, shown: Some(shown) }
}

fn has_secrets(key: i16) -> bool {
    api::row(key).is_some_and(|row| row.secrets.is_some())
}

/// The secrets of the request that a peer has forwarded in this frame.
fn forwarded_secrets(frame: &Bytes) -> Option<Vec<Bytes>> {
    let request = match Frame::read(frame.clone()).ok()? {
        Frame::Request { request, .. } => request,
        Frame::Credentials { properties, .. } => return Some(vec![properties.0]),
        _ => return None,
    };
    match api::peek(&request).is_ok_and(|head| has_secrets(head.key)) {
        true => secrets(&request),
        false => Some(Vec::new()),
    }
}

/// The secrets of a request, as slices of its frame.
fn secrets(frame: &Bytes) -> Option<Vec<Bytes>> {
    api::row(api::peek(frame).ok()?.key)?.secrets?(frame)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(key: i16, rest: &[u8]) -> Vec<u8> {
        let length = (rest.len() + 4) as u32;
        [&length.to_be_bytes()[..], &key.to_be_bytes(), &[0, 0], rest].concat()
    }

    /// A SaslAuthenticate of version 0: correlation id, client id, token.
    fn token(token: &[u8]) -> Vec<u8> {
        let head = [0, 0, 0, 7, 0, 1, b'c'];
        frame(36, &[&head[..], &(token.len() as u32).to_be_bytes(), token].concat())
    }

    /// What the machine gets and what is shown of it, if the bytes come in pieces of this size.
    fn sifted(sent: &[u8], size: usize, bare: usize) -> (Vec<u8>, Vec<u8>) {
        sifted_of(Sender::Client, sent, size, bare)
    }

    fn sifted_of(sender: Sender, sent: &[u8], size: usize, mut bare: usize) -> (Vec<u8>, Vec<u8>) {
        let (mut stream, mut all) = (Stream::default(), (Vec::new(), Vec::new()));
        for some in sent.chunks(size) {
            let mut some = BytesMut::from(some);
            while let Some(Piece { bytes, shown }) =
                stream.next(&mut some, if bare > 0 { Sender::Token } else { sender })
            {
                all.0.extend_from_slice(&bytes);
                all.1.extend_from_slice(shown.as_ref().unwrap_or(&bytes));
                bare -= usize::from(bare > 0 && shown.is_some());
            }
            assert!(some.is_empty());
        }
        all
    }

    #[test]
    fn only_what_is_said_in_confidence_is_hidden_however_it_is_cut() {
        let (before, after) = (frame(3, &[1; 50]), frame(0, &[2; 9]));
        let sent = [&before[..], &token(b"n=a,r=secret"), &after, &frame(0, b""), &[0; 4]].concat();
        let shown = [&before[..], &token(&[0; 12]), &after, &frame(0, b""), &[0; 4]].concat();
        for size in 1..=sent.len() {
            assert_eq!(sifted(&sent, size, 0), (sent.clone(), shown.clone()), "{size}");
        }
    }

    #[test]
    fn a_password_that_a_user_is_given_is_hidden_and_its_user_is_not() {
        let (sent, shown) = (set_password(b"12345"), set_password(&[0; 5]));
        assert_eq!(sifted(&sent, 7, 0), (sent, shown));
    }

    #[test]
    fn the_hmac_of_a_delegation_token_is_hidden() {
        for key in [39, 40] {
            let request = |hmac: &[u8; 5]| {
                // Correlation id, no client id, the HMAC, a period.
                let mut frame =
                    frame(key, &[&[0, 0, 0, 7, 255, 255, 0, 0, 0, 5][..], hmac, &[1; 8]].concat());
                frame[7] = 1; // the version
                frame
            };
            let (sent, shown) = (request(b"12345"), request(&[0; 5]));
            for size in 1..=sent.len() {
                assert_eq!(sifted(&sent, size, 0), (sent.clone(), shown.clone()), "{key} {size}");
            }
        }
    }

    #[test]
    fn the_value_of_a_password_key_is_hidden_and_other_values_are_not() {
        let string = |text: &[u8]| [&(text.len() as u16).to_be_bytes()[..], text].concat();
        for (key, operation) in [(33, &[][..]), (44, &[0])] {
            let config = |name, value| [&string(name), operation, &string(value)].concat();
            let request = |password| {
                // Correlation id, no client id, one broker without a name, two keys.
                let head = [0, 0, 0, 7, 255, 255, 0, 0, 0, 1, 4, 0, 0, 0, 0, 0, 2];
                let secret = config(&b"listener.name.a.ssl.key.password"[..], password);
                frame(key, &[&head[..], &secret, &config(b"log.retention.ms", b"5"), &[0]].concat())
            };
            let (sent, shown) = (request(&b"12345"[..]), request(&[0; 5]));
            assert_eq!(sifted(&sent, 7, 0), (sent, shown), "{key}");
        }
    }

    fn set_password(password: &[u8; 5]) -> Vec<u8> {
        // Correlation id, no client id, no tags; nobody to delete, one to set.
        let head = [0, 0, 0, 7, 255, 255, 0, 1, 2];
        let user = [&b"\x04bob\x01\0\0\x10\0\x05salt\x06"[..], password, &[0, 0]].concat();
        frame(51, &[&head[..], &user].concat())
    }

    #[test]
    fn a_password_is_also_hidden_in_a_request_that_a_peer_forwards() {
        let forward = |request: Vec<u8>| {
            let principal = crate::auth::Principal { kind: "User".into(), name: "admin".into() };
            let request = Bytes::from(request).slice(4..);
            Frame::Request {
                number: 1,
                listener: 0,
                host: None,
                principal,
                groups: Default::default(),
                request,
            }
            .head(0)
        };
        let all = |password| {
            let (short, other) = (Frame::WantProducerIds.head(0), forward(frame(19, &[1; 30])));
            [&short[..], &forward(set_password(password)), &other, &short].concat()
        };
        let (sent, shown) = (all(b"12345"), all(&[0; 5]));
        for size in 1..=sent.len() {
            assert_eq!(sifted_of(Sender::Peer, &sent, size, 0), (sent.clone(), shown.clone()));
        }
    }

    #[test]
    fn a_bare_token_is_hidden_whole_and_what_is_no_request_nobody_gets() {
        let sent = [&[0, 0, 0, 3][..], b"a\0b", &frame(3, b"seen")].concat();
        let shown = [&[0, 0, 0, 3, 0, 0, 0][..], &frame(3, b"seen")].concat();
        for size in 1..=sent.len() {
            assert_eq!(sifted(&sent, size, 1), (sent.clone(), shown.clone()), "{size}");
        }
        let sent = frame(51, b"nonsense");
        let shown = frame(51, &[0; 8]);
        assert_eq!(sifted(&sent, 5, 0), (shown.clone(), shown));
    }
}
