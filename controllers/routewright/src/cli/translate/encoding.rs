//! Turns the bytes of a file into text, as editors and shells save it.

/// Decodes UTF-8, or UTF-16 as Windows PowerShell writes it. The error says where the file has another encoding.
pub(super) fn decode(bytes: Vec<u8>) -> Result<String, String> {
    // Without a byte order mark, YAML tells the encoding by the zero in the first character.
    let read_unit: fn([u8; 2]) -> u16 = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, ..] | [_, 0, 0, 0, ..] => {
            return Err("is UTF-32 or no text; save it as UTF-8".to_owned());
        }
        [0xff, 0xfe, ..] | [_, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, _, ..] => u16::from_be_bytes,
        _ => {
            return String::from_utf8(bytes).map_err(|error| {
                let valid = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
                let line = valid.filter(|byte| **byte == b'\n').count() + 1;
                format!("line {line} is not UTF-8; save the file as UTF-8")
            });
        }
    };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text = char::decode_utf16(pairs.iter().copied().map(read_unit)).collect::<Result<String, _>>();
    text.ok()
        .filter(|_| rest.is_empty())
        .ok_or_else(|| "begins as UTF-16, but does not go on so; save it as UTF-8".to_owned())
}

/// Ends every line with LF, and removes byte order marks. Files that were joined have one at the start of each part.
pub(super) fn normalize(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    text.replace('\r', "\n").replace("\n\u{feff}", "\n")
}
