//! Whose a certificate is, in the words of RFC 2253 that Kafka's rights and rules know.

use rustls::pki_types::CertificateDer;
use std::fmt::Write;
use x509_parser::asn1_rs::{Any, Class, Tag, ToDer};
use x509_parser::parse_x509_certificate;
use x509_parser::x509::AttributeTypeAndValue;

/// What the standard has a word for. Everything else is a number, and its value is bytes.
const WORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// The subject as Java writes it, the last part first; none of what is no certificate.
pub fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    let mut parts = Vec::new();
    for part in certificate.subject().iter_rdn() {
        let all: Option<Vec<String>> = part.iter().map(attribute).collect();
        parts.push(all?.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let number = dotted(attribute.attr_type().as_bytes());
    let word = WORDS.iter().find(|(known, _)| *known == number).map(|(_, word)| *word);
    if let (Some(word), Some(value)) = (word, decoded(attribute.attr_value())) {
        return Some(format!("{word}={}", escaped(&value)));
    }
    let mut text = format!("{}=#", word.unwrap_or(&number));
    for byte in attribute.attr_value().to_der_vec().ok()? {
        let _ = write!(text, "{byte:02x}"); // a string takes everything
    }
    Some(text)
}

/// An object identifier in decimal. The parser's own text is wrong from 2.40 on, and for arcs of
/// more than 64 bits, such as UUIDs.
fn dotted(bytes: &[u8]) -> String {
    let mut arcs = Vec::new();
    for arc in bytes.split_inclusive(|byte| byte & 0x80 == 0) {
        let push = |sum: u128, byte: &u8| Some(sum.checked_mul(128)? + u128::from(byte & 0x7f));
        arcs.push(match arc.iter().try_fold(0, push) {
            Some(both) if arcs.is_empty() => {
                let first = (both / 40).min(2);
                format!("{first}.{}", both - 40 * first)
            }
            Some(number) => number.to_string(),
            None => format!("{arc:02x?}"),
        });
    }
    arcs.join(".")
}

/// The text of the string types that Java prints as text; `None` for others and for malformed ones.
///
/// Java 17 reads all of them as UTF-8 and replaces what is invalid, which gives different subjects
/// one name. Where that would happen, and for BMPString, this follows Java 25.
fn decoded(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal || value.header.is_constructed() {
        return None;
    }
    let utf8 = || std::str::from_utf8(value.data).ok().map(str::to_owned);
    match value.tag() {
        Tag::Utf8String => utf8(),
        Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString => {
            utf8().or_else(|| Some(value.data.iter().copied().map(char::from).collect()))
        }
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks::<2>() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes))
                .collect::<Result<_, _>>()
                .ok()
        }
        _ => None,
    }
}

/// Escapes the special characters, and spaces and carriage returns at both ends.
fn escaped(value: &str) -> String {
    const BLANKS: [char; 2] = [' ', '\r'];
    let begin = value.len() - value.trim_start_matches(BLANKS).len();
    let inner = begin..value.trim_end_matches(BLANKS).len();
    let mut text = String::new();
    for (at, c) in value.char_indices() {
        match c {
            '\0' => text += "\\00",
            _ if !inner.contains(&at) || ",=+<>#;\"\\".contains(c) => text.extend(['\\', c]),
            _ => text.push(c),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::pem::PemObject;

    #[test]
    fn a_subject_reads_as_java_reads_it() {
        let read = |pem: &str| {
            subject(&CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate"))
        };
        let many = include_str!("../../tests/data/many.pem");
        let expected = "CN=Jürgen Ω,2.5.4.42=#0c05476976656e,2.5.4.5=#13023737,\
                        1.2.840.113549.1.9.1=#16056140622e63,UID=u1,DC=example,OU=Two,OU=One,\
                        O=\\#lead\\; a\\+b\\=c,STREET=Way 1,L=M\\\\\\, x \\<y\\>,ST=Bavaria,C=DE";
        assert_eq!(read(many).as_deref(), Some(expected));
        let strange = include_str!("../../tests/data/strange.pem");
        let expected = "OU=a/b,O=\\#h\\\\b,CN=\\ sp\\ ,CN=two+OU=multi";
        assert_eq!(read(strange).as_deref(), Some(expected));
        assert_eq!(subject(&CertificateDer::from(vec![0x30, 0])), None);
    }

    fn printed(oid: &[u8], tag: u8, value: &[u8]) -> String {
        use x509_parser::prelude::FromDer;
        let tagged = |tag: u8, data: &[u8]| [&[tag, data.len() as u8][..], data].concat();
        let der = tagged(0x30, &[tagged(6, oid), tagged(tag, value)].concat());
        attribute(&AttributeTypeAndValue::from_der(&der).unwrap().1).unwrap()
    }

    #[test]
    fn every_string_type_reads_as_in_java() {
        let all: [(u8, &[u8], &str); 16] = [
            // As X500Principal.getName() of Java 17 prints them.
            (0x14, b"svc_orders", "svc_orders"),
            (0x14, b"J\xc3\xbc", "Jü"),
            (0x1b, b"a", "a"),
            (0x1c, b"\0\0\0a", "#1c0400000061"),
            (0x12, b"12", "#12023132"),
            (0x1a, b"ab", "#1a026162"),
            (0x2c, b"\x0c\x01a", "#2c030c0161"),
            (0x0c, b"a\0b", r"a\00b"),
            (0x0c, b"\r a\r ", "\\\r\\ a\\\r\\ "),
            (0x0c, b"  ", r"\ \ "),
            // Java 17 loses characters of these.
            (0x14, b"J\xfc", "Jü"),
            (0x1e, b"\0a\x03\xa9\0,", r"aΩ\,"),
            (0x1e, b"\xd8\x3d", "#1e02d83d"),
            (0x1e, b"\0a\0", "#1e03006100"),
            (0x0c, b"a\xff", "#0c0261ff"),
            (0x8c, b"a", "#8c0161"),
        ];
        for (tag, value, expected) in all {
            assert_eq!(printed(&[0x55, 4, 3], tag, value), format!("CN={expected}"));
        }
    }

    #[test]
    fn large_object_identifiers_are_decimal() {
        assert_eq!(printed(&[0x88, 0x37], 0x0c, b"z"), "2.999=#0c017a");
        let uuid =
            b"\x69\x83\xf0\x9d\xa7\xeb\xcf\xde\xe0\xc7\xa1\xa7\xb2\xc0\x94\x8c\xc8\xf9\xd7\x76";
        let expected = "2.25.329800735698586629295641978511506172918=#0c0161";
        assert_eq!(printed(uuid, 0x0c, b"a"), expected);
    }
}
