//! Schemas: the fields of objects, and their types.

/// The fields of an object.
pub type Fields = &'static [Field];

/// One field.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// Its name, in selectors and in the object.
    pub name: &'static str,
    /// The field's type.
    pub kind: Kind,
}

/// A field's type, which determines the allowed operators.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A string.
    Text,
    /// An integer.
    Number,
    /// True or false.
    Bool,
    /// A list of strings.
    Texts,
    /// A map from arbitrary keys to values of one type.
    Map(&'static Kind),
    /// An object.
    Object(Fields),
    /// A list of objects. A match on their fields holds if it holds for any of them.
    Objects(Fields),
}

/// Shorthand for a [`Field`].
#[must_use]
pub const fn field(name: &'static str, kind: Kind) -> Field {
    Field { name, kind }
}
