//! The errors that a plugin can return.
use crate::abi::rf_error;
use alloc::string::String;
use core::fmt::{self, Write};

/// The codes of the C headers. The first 239 bytes of a text reach the log or the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// A plugin fault. After a few, a policy is disabled for the table. An engine is closed and
    /// reopened.
    Failed(String),
    /// Conflict: the client's fault. It gets 422 with the text. Index: the query is malformed, and
    /// the client gets 400 with the text.
    BadValue(String),
    /// Conflict: nothing is stored, and the client gets 409 and a context.
    TooMany,
    /// Conflict: `change` must see every acknowledged write. The server reads a quorum, and calls
    /// again with `sees_all`.
    NeedsAll,
    /// `check`: the options do not fit together.
    BadOptions(String),
    /// `update`: the update cannot be applied to the current value. The client gets 409 with the
    /// text.
    Refused(String),
    /// Storage: entries are lost for good. The server gets them from other nodes.
    Damaged(String),
    /// Storage, `open` and `write`: nothing has changed, and the server tries again later.
    NoSpace(String),
    /// Storage, `get` with `no_wait`: the server asks again on a thread that may wait.
    WouldWait,
}

/// What the functions of a plugin return.
pub type Result<T = ()> = core::result::Result<T, Error>;

/// Writes a text into an `rf_error`, and cuts it off between two characters.
pub(crate) struct Reason<'a> {
    to: &'a mut rf_error,
    pub size: usize,
}

impl<'a> Reason<'a> {
    pub fn new(to: &'a mut rf_error, text: fmt::Arguments) -> Self {
        to.text[0] = 0;
        let mut reason = Reason { to, size: 0 };
        let _ = reason.write_fmt(text); // it fails when the text is cut off
        reason
    }
}

impl Write for Reason<'_> {
    fn write_char(&mut self, character: char) -> fmt::Result {
        let end = self.size + character.len_utf8();
        if end >= self.to.text.len() {
            return Err(fmt::Error);
        }
        character.encode_utf8(&mut self.to.text[self.size..end]);
        self.to.text[end] = 0;
        self.size = end;
        Ok(())
    }

    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| self.write_char(character))
    }
}

/// The code for the server. The text goes to `error`.
pub(crate) fn code_of(result: Result, error: &mut rf_error) -> i32 {
    let (code, text) = match &result {
        Ok(()) => return 0,
        Err(Error::Failed(text)) => (1, text.as_str()),
        Err(Error::BadValue(text)) => (2, text.as_str()),
        Err(Error::TooMany) => (3, "too many values"),
        Err(Error::NeedsAll) => (4, "it needs all writes"),
        Err(Error::BadOptions(text)) => (5, text.as_str()),
        Err(Error::Refused(text)) => (6, text.as_str()),
        Err(Error::Damaged(text)) => (16, text.as_str()),
        Err(Error::NoSpace(text)) => (17, text.as_str()),
        Err(Error::WouldWait) => (18, "it would wait"),
    };
    Reason::new(error, format_args!("{text}"));
    code
}
