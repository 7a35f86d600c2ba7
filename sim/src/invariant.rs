//! Reads the names of the built-in invariants from their table, `check/invariants.md`, at compile time.

/// The full name of the invariant with this ID, as in `invariant!(M4)`. An ID that is not in the table does not compile.
macro_rules! invariant {
    ($id:ident) => {
        const { $crate::invariant::NAMES[$crate::invariant::index(stringify!($id))] }
    };
}

/// The first letters of the IDs. Only runs with several datacenters check the last family.
pub(crate) const FAMILIES: [u8; 5] = *b"MSLRD";
/// The numbers in one family are below this.
pub(crate) const FAMILY_SIZE: usize = 32;

/// Each name is at its [`index`]. The other entries are empty.
pub(crate) const NAMES: [&str; FAMILIES.len() * FAMILY_SIZE] = {
    let (mut names, mut rest, mut line) =
        ([""; FAMILIES.len() * FAMILY_SIZE], include_str!("check/invariants.md"), 0);
    while !rest.is_empty() {
        // The title and the table's header take four lines, and each row starts with "| NAME |".
        if line >= 4 {
            let row = rest.split_at(2).1;
            let name = row.split_at(find(row, b'|') - 1).0;
            assert!(names[position(name)].is_empty(), "two invariants have the same ID");
            names[position(name)] = name;
        }
        (rest, line) = (rest.split_at(find(rest, b'\n') + 1).1, line + 1);
    }
    names
};

/// The position in [`NAMES`] of an invariant, given by its ID or its full name.
pub(crate) const fn index(name: &str) -> usize {
    assert!(!NAMES[position(name)].is_empty(), "add the invariant to check/invariants.md");
    position(name)
}

const fn position(name: &str) -> usize {
    let (name, mut family, mut number, mut at) = (name.as_bytes(), 0, 0, 1);
    while FAMILIES[family] != name[0] {
        family += 1;
    }
    while at < name.len() && name[at].is_ascii_digit() {
        number = 10 * number + (name[at] - b'0') as usize;
        at += 1;
    }
    assert!(number < FAMILY_SIZE, "the family has too many invariants");
    FAMILY_SIZE * family + number
}

const fn find(text: &str, byte: u8) -> usize {
    let mut at = 0;
    while text.as_bytes()[at] != byte {
        at += 1;
    }
    at
}
