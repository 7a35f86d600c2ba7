//! Converts only those fields of an entry to JSON values that a filter reads. Converting all of them would take most of the
//! time of a lookup.

use serde::ser::{Serialize, SerializeStruct, Serializer};
use serde_json::value::Serializer as Whole;
use serde_json::{Error, Map, Value};

/// The parts of a value that are needed.
#[derive(Clone, Debug, Default)]
pub(super) struct Projection {
    is_whole: bool,
    fields: Vec<(&'static str, Projection)>,
}

impl Projection {
    /// Adds the whole value at this path of field names.
    pub(super) fn add(&mut self, mut path: impl Iterator<Item = &'static str>) {
        let Some(name) = path.next() else { return self.is_whole = true };
        let at = self.fields.iter().position(|(known, _)| *known == name).unwrap_or_else(|| {
            self.fields.push((name, Projection::default()));
            self.fields.len() - 1
        });
        self.fields[at].1.add(path);
    }

    pub(super) fn of(&self, value: &(impl Serialize + ?Sized)) -> Result<Value, Error> {
        if self.is_whole { value.serialize(Whole) } else { value.serialize(self) }
    }
}

pub(super) struct Fields<'a>(&'a Projection, Map<String, Value>);

impl SerializeStruct for Fields<'_> {
    type Ok = Value;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        if let Some((_, projection)) = self.0.fields.iter().find(|(needed, _)| *needed == name) {
            self.1.insert(name.to_owned(), projection.of(value)?);
        }
        Ok(())
    }

    fn end(self) -> Result<Value, Error> {
        Ok(Value::Object(self.1))
    }
}

/// Anything but a struct is converted whole.
macro_rules! whole {
    ($($method:ident $(<$generic:ident>)? ($($name:ident: $type:ty),*) -> $result:ident;)*) => {$(
        fn $method $(<$generic: Serialize + ?Sized>)? (self, $($name: $type),*) -> Result<Self::$result, Error> {
            Whole.$method($($name),*)
        }
    )*};
}

type Name = &'static str;

impl<'a> Serializer for &'a Projection {
    type Ok = Value;
    type Error = Error;
    type SerializeStruct = Fields<'a>;
    type SerializeSeq = <Whole as Serializer>::SerializeSeq;
    type SerializeTuple = <Whole as Serializer>::SerializeTuple;
    type SerializeTupleStruct = <Whole as Serializer>::SerializeTupleStruct;
    type SerializeTupleVariant = <Whole as Serializer>::SerializeTupleVariant;
    type SerializeMap = <Whole as Serializer>::SerializeMap;
    type SerializeStructVariant = <Whole as Serializer>::SerializeStructVariant;

    fn serialize_struct(self, _: Name, _: usize) -> Result<Fields<'a>, Error> {
        Ok(Fields(self, Map::new()))
    }

    whole! {
        serialize_bool(value: bool) -> Ok;
        serialize_i8(value: i8) -> Ok;
        serialize_i16(value: i16) -> Ok;
        serialize_i32(value: i32) -> Ok;
        serialize_i64(value: i64) -> Ok;
        serialize_u8(value: u8) -> Ok;
        serialize_u16(value: u16) -> Ok;
        serialize_u32(value: u32) -> Ok;
        serialize_u64(value: u64) -> Ok;
        serialize_f32(value: f32) -> Ok;
        serialize_f64(value: f64) -> Ok;
        serialize_char(value: char) -> Ok;
        serialize_str(value: &str) -> Ok;
        serialize_bytes(value: &[u8]) -> Ok;
        serialize_none() -> Ok;
        serialize_some<T>(value: &T) -> Ok;
        serialize_unit() -> Ok;
        serialize_unit_struct(name: Name) -> Ok;
        serialize_unit_variant(name: Name, index: u32, variant: Name) -> Ok;
        serialize_newtype_struct<T>(name: Name, value: &T) -> Ok;
        serialize_newtype_variant<T>(name: Name, index: u32, variant: Name, value: &T) -> Ok;
        serialize_seq(len: Option<usize>) -> SerializeSeq;
        serialize_tuple(len: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, len: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeTupleVariant;
        serialize_map(len: Option<usize>) -> SerializeMap;
        serialize_struct_variant(name: Name, index: u32, variant: Name, len: usize) -> SerializeStructVariant;
    }
}
