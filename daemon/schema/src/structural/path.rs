//! The current path of a walk, as a chain on the stack that is rendered only for a message.
//!
//! Objects and schemas come from users, with keys of any length: rendering the path of every node would cost depth
//! times size.

/// A field path: one step, linked to its parent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path<'p> {
    parent: Option<&'p Self>,
    step: Step<'p>,
}

/// One step down.
#[derive(Clone, Copy, Debug)]
enum Step<'p> {
    /// The root, with a prefix that may be empty.
    Root(&'p str),
    /// A field: `.name`
    Field(&'p str),
    /// A key of a map: `[name]`
    Key(&'p str),
    /// A position in a list: `[0]`
    Index(usize),
}

impl<'p> Path<'p> {
    /// The path of the whole object.
    pub(crate) const ROOT: Path<'static> = Path { parent: None, step: Step::Root("") };

    /// A root with this prefix.
    pub(crate) const fn at(text: &'p str) -> Self {
        Self { parent: None, step: Step::Root(text) }
    }

    /// The path of a field.
    pub(crate) const fn child<'c>(&'c self, name: &'c str) -> Path<'c> {
        Path { parent: Some(self), step: Step::Field(name) }
    }

    /// The path of a map key.
    pub(crate) const fn key<'c>(&'c self, name: &'c str) -> Path<'c> {
        Path { parent: Some(self), step: Step::Key(name) }
    }

    /// The path of a list item.
    pub(crate) const fn index<'c>(&'c self, position: usize) -> Path<'c> {
        Path { parent: Some(self), step: Step::Index(position) }
    }

    /// Whether this is the root without a prefix.
    pub(crate) fn is_root(&self) -> bool {
        matches!(self.step, Step::Root(""))
    }

    /// Formats the path like apimachinery's `field.Path`: `spec.properties[a].items[0]`, or `<nil>` for the root.
    pub(crate) fn render(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, Keys::InBrackets);
        if out.is_empty() { "<nil>".to_owned() } else { out }
    }

    /// Formats the path with map keys as fields: `spec.labels.a.items[0]`, or empty for the root.
    pub(crate) fn dotted(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, Keys::AsFields);
        out
    }

    fn write(&self, out: &mut String, keys: Keys) {
        if let Some(parent) = self.parent {
            parent.write(out, keys);
        }
        match (self.step, keys) {
            (Step::Root(text), _) => out.push_str(text),
            (Step::Field(name), _) => {
                if !out.is_empty() {
                    out.push('.');
                }
                out.push_str(name);
            }
            (Step::Key(name), Keys::AsFields) => {
                out.push('.');
                out.push_str(name);
            }
            (Step::Key(name), Keys::InBrackets) => {
                out.push('[');
                out.push_str(name);
                out.push(']');
            }
            (Step::Index(position), _) => out.push_str(&format!("[{position}]")),
        }
    }
}

/// How keys of maps are written.
#[derive(Clone, Copy)]
enum Keys {
    InBrackets,
    AsFields,
}
