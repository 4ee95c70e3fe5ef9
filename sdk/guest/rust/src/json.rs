//! A zero-copy JSON scanner.

use alloc::borrow::Cow;
use alloc::string::String;

/// The raw text of a JSON value. For invalid JSON the results are unspecified, but stay within the input.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Json<'a>(&'a [u8]);

impl<'a> Json<'a> {
    /// The first value of a text.
    pub fn new(text: &'a [u8]) -> Self {
        Json(split(blank(text)).0)
    }

    /// Returns the raw text, which is empty for an absent value.
    pub fn raw(self) -> &'a [u8] {
        self.0
    }

    /// Returns a string without its quotes, or `None` for any other value. Escapes in the string
    /// are not decoded; see [`Json::string`].
    pub fn text(self) -> Option<&'a str> {
        match self.0 {
            [b'"', text @ .., b'"'] => core::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    /// Returns a string with its escapes decoded, or `None` for any other value and for invalid Unicode.
    pub fn string(self) -> Option<Cow<'a, str>> {
        let text = self.text()?;
        if text.contains('\\') {
            decode(text).map(Cow::Owned)
        } else {
            Some(Cow::Borrowed(text))
        }
    }

    /// Returns the members of an object, in order. Keys are in the form of [`Json::text`].
    pub fn members(self) -> impl Iterator<Item = (&'a str, Json<'a>)> {
        self.entries().filter_map(|(key, value)| Some((key.text()?, value)))
    }

    fn entries(self) -> impl Iterator<Item = (Json<'a>, Json<'a>)> {
        let mut rest = row(self.0, b'{');
        core::iter::from_fn(move || {
            let (key, behind) = split(next(rest)?);
            let (value, behind) = split(blank(blank(behind).strip_prefix(b":")?));
            rest = behind;
            Some((Json(key), Json(value)))
        })
    }

    /// Returns the elements of a list, in order.
    pub fn elements(self) -> impl Iterator<Item = Json<'a>> {
        let mut rest = row(self.0, b'[');
        core::iter::from_fn(move || {
            let (value, behind) = split(next(rest)?);
            rest = behind;
            Some(Json(value))
        })
    }

    /// Returns a member of an object, or an empty value if it is absent.
    pub fn get(self, name: &str) -> Json<'a> {
        self.entries().find(|(key, _)| key.string().as_deref() == Some(name)).map(|(_, value)| value).unwrap_or_default()
    }
}

fn decode(text: &str) -> Option<String> {
    let mut decoded = String::with_capacity(text.len());
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        let c = if c == '\\' { unescape(&mut rest)? } else { c };
        decoded.push(c);
    }
    Some(decoded)
}

/// Consumes what follows a backslash.
fn unescape(rest: &mut core::str::Chars) -> Option<char> {
    Some(match rest.next()? {
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'u' => match code_unit(rest)? {
            high @ 0xd800..=0xdbff => {
                *rest = rest.as_str().strip_prefix("\\u")?.chars();
                char::decode_utf16([high, code_unit(rest)?]).next()?.ok()?
            }
            unit => char::from_u32(unit.into())?,
        },
        c => c,
    })
}

fn code_unit(rest: &mut core::str::Chars) -> Option<u16> {
    (0..4).try_fold(0, |unit, _| Some((unit << 4) | rest.next()?.to_digit(16)? as u16))
}

/// Returns the text if it begins with the bracket, and otherwise an empty slice.
fn row(text: &[u8], bracket: u8) -> &[u8] {
    if text.first() == Some(&bracket) {
        text
    } else {
        &[]
    }
}

/// Skips the bracket or comma before the next member or element. Returns `None` at the end.
fn next(text: &[u8]) -> Option<&[u8]> {
    match blank(text) {
        [b'{' | b'[' | b',', rest @ ..] => Some(blank(rest)).filter(|rest| !matches!(rest, [] | [b'}' | b']', ..])),
        _ => None,
    }
}

/// Skips white space.
fn blank(text: &[u8]) -> &[u8] {
    let end = text.iter().position(|c| !matches!(c, b' ' | b'\t' | b'\r' | b'\n')).unwrap_or(text.len());
    &text[end..]
}

/// Splits a text after its first value.
fn split(text: &[u8]) -> (&[u8], &[u8]) {
    let (mut depth, mut quoted, mut escaped) = (0u32, false, false);
    for (i, &c) in text.iter().enumerate() {
        if quoted {
            quoted = escaped || c != b'"';
            escaped = !escaped && c == b'\\';
            if quoted || depth > 0 {
                continue;
            }
            return text.split_at(i + 1);
        }
        match c {
            b'"' if depth == 0 && i > 0 => return text.split_at(i),
            b'"' => quoted = true,
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 0 => return text.split_at(i),
            b'}' | b']' => {
                depth -= 1;
                if depth == 0 {
                    return text.split_at(i + 1);
                }
            }
            b',' | b':' | b' ' | b'\t' | b'\r' | b'\n' if depth == 0 => return text.split_at(i),
            _ => {}
        }
    }
    (text, &[])
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    const TEXT: &[u8] = br#" { "a\"b" : [1, "x, ]" ,{"y":2}, true ], "name" :"me", "empty":{}, "n": -1.5e3 } tail"#;

    #[test]
    fn members() {
        let all: Vec<_> = Json::new(TEXT).members().map(|(k, v)| (k, v.raw())).collect();
        assert_eq!(
            all,
            [(r#"a\"b"#, &br#"[1, "x, ]" ,{"y":2}, true ]"#[..]), ("name", br#""me""#), ("empty", b"{}"), ("n", b"-1.5e3")]
        );
        assert_eq!(Json::new(TEXT).get("name").text(), Some("me"));
        assert_eq!(Json::new(TEXT).get("none").raw(), b"");
    }

    #[test]
    fn escapes_are_decoded() {
        let object = Json::new(br#"{"stra\u00dfe": "\"\\\n\ud83d\ude00", "half": "\ud83d"}"#);
        assert_eq!(object.get("straße").string().as_deref(), Some("\"\\\n😀"));
        assert_eq!(object.get("half").string(), None);
    }

    #[test]
    fn elements() {
        let list: Vec<_> = Json::new(TEXT).members().next().unwrap().1.elements().map(Json::raw).collect();
        assert_eq!(list, [&b"1"[..], br#""x, ]""#, br#"{"y":2}"#, b"true"]);
        assert_eq!(Json::new(b"[]").elements().count(), 0);
    }

    #[test]
    fn no_json() {
        for n in 0..TEXT.len() {
            for from in 0..n {
                let j = Json::new(&TEXT[from..n]);
                j.members().take(100).for_each(drop);
                j.elements().take(100).for_each(drop);
            }
        }
    }
}
