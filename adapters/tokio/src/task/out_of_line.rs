//! A box whose destructor is compiled once per crate.
//!
//! The compiler copies a destructor into every codegen unit that may drop the value. That of a node has tens of kilobytes.

use std::mem::ManuallyDrop;
use std::ops::{Deref, DerefMut};

/// `None` only while it is being dropped.
pub(crate) struct OutOfLine<T>(ManuallyDrop<Option<Box<T>>>);

impl<T> OutOfLine<T> {
    pub(crate) fn new(value: T) -> Self {
        OutOfLine(ManuallyDrop::new(Some(Box::new(value))))
    }
}

impl<T> Deref for OutOfLine<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().expect("the box is full")
    }
}

impl<T> DerefMut for OutOfLine<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_deref_mut().expect("the box is full")
    }
}

impl<T> Drop for OutOfLine<T> {
    #[inline(never)]
    fn drop(&mut self) {
        drop(self.0.take());
    }
}
