use super::translate;
use crate::library::pattern::compile;

#[test]
fn patterns_mean_what_they_mean_in_go() {
    for (pattern, text, want) in [
        (r"^\d+$", "12", true),
        (r"^\d+$", "\u{661}", false),
        (r"^\w$", "é", false),
        (r"^\W$", "é", true),
        (r"^\s$", "\u{a0}", false),
        (r"^\s$", "\u{b}", false),
        (r"^[a&&b]$", "&", true),
        (r"^[[a]$", "[", true),
        (r"^[]a]+$", "]a", true),
        (r"^[a\]b-]+$", "-]", true),
        (r"^[\w.-]+$", "a-b.c", true),
        (r"^[a-c~~-]$", "~", true),
        (r"^a{,2}$", "a{,2}", true),
        (r"^a{2}$", "aa", true),
        (r"^{$", "{", true),
        (r"^\Qa.b\E$", "a.b", true),
        (r"^\Qa.b\E$", "axb", false),
        (r"^\Qa.b", "a.b", true),
        (r"^\<\>\_\-\/$", "<>_-/", true),
        (r"(?i)^abc$", "ABC", true),
        (r"^(?i:a)b$", "Ab", true),
        (r"^(?i:a)b$", "AB", false),
        (r"^(?P<n>a)(?<m>b)$", "ab", true),
        (r"^\x41\x{42}\101$", "ABA", true),
        (r"^\pL\p{Lu}\P{L}\p{^L}$", "aA11", true),
        (r"^[\pN\PL]$", "1", true),
        (r"^[^\d]$", "a", true),
        (r"^[^\D]$", "a", false),
        (r"^[[:alpha:]_]+$", "a_", true),
        (r"^[[:^alpha:]]$", "1", true),
        (r"\bfoo\b", "a foo b", true),
        (r"a.c", "a\nc", false),
        (r"(?s)a.c", "a\nc", true),
        (r"^a$", "a\n", false),
        (r"(?m)^a$", "b\na\n", true),
        (r"^(|a|ab)$", "ab", true),
        (r"^#? x$", "# x", true),
        (r"", "anything", true),
        (r"^\d+$", "123", true),
        (r"^\d+$", "١٢٣", false),
        (r"^[\d.]+$", "1.5", true),
        (r"^\w+$", "é", false),
        (r"^[]a]+$", "]a]", true),
        (r"^[[:alpha:]-]+$", "a-b", true),
        (r"^[a[]+$", "[a", true),
        (r"\bword\b", "a word.", true),
        (r"^[a&&b]+$", "a&b", true),
        (r"^\p{Uppercase Letter}\p{Lowercase-Letter}$", "Aa", true),
        (r"^((a{100}){0}b){20}$", "bbbbbbbbbbbbbbbbbbbb", true),
        (r"^a+\Q\E?$", "", true),
        (r"^a??b?$", "ab", true),
        (r"^a{01}$", "a{01}", true),
    ] {
        assert_eq!(compile(pattern).unwrap().is_match(text), want, "{pattern} on {text:?}");
    }
}

#[test]
fn patterns_are_refused_in_the_words_of_go() {
    for (pattern, want) in [
        ("a(b", "missing closing ): `a(b`"),
        ("a)b", "unexpected ): `a)b`"),
        ("[a", "missing closing ]: `[a`"),
        ("[z-a]", "invalid character class range: `z-a`"),
        ("[[:foo:]]", "invalid character class range: `[:foo:]`"),
        (r"\q", r"invalid escape sequence: `\q`"),
        (r"\1", r"invalid escape sequence: `\1`"),
        ("a\\", "trailing backslash at end of expression: ``"),
        ("*a", "missing argument to repetition operator: `*`"),
        ("a|*", "missing argument to repetition operator: `*`"),
        ("a**", "invalid nested repetition operator: `**`"),
        ("a{2}{3}", "invalid nested repetition operator: `{2}{3}`"),
        ("a{1001}", "invalid repeat count: `{1001}`"),
        ("a{2,1}", "invalid repeat count: `{2,1}`"),
        ("(?=a)", "invalid or unsupported Perl syntax: `(?=`"),
        ("(?!a)", "invalid or unsupported Perl syntax: `(?!`"),
        ("(?<!a)", "invalid named capture: `(?<!a)`"),
        ("(", "missing closing ): `(`"),
        ("a)", "unexpected ): `a)`"),
        ("x[a", "missing closing ]: `[a`"),
        ("*", "missing argument to repetition operator: `*`"),
        (r"\8", r"invalid escape sequence: `\8`"),
        ("(?i", "invalid or unsupported Perl syntax: `(?i`"),
        ("(a{100}b{0}){11}", "invalid repeat count: `{11}`"),
        (r"\u0041", r"invalid escape sequence: `\u`"),
    ] {
        assert_eq!(compile(pattern).unwrap_err(), format!("error parsing regexp: {want}"), "{pattern}");
    }
}

#[test]
fn depth_counts_the_groups_that_are_open_at_once() {
    for (pattern, depth) in [("a", 0), ("(?i)(a)(b)", 1), ("(a(?:b(?<c>c)))(d)", 3)] {
        assert_eq!(translate(pattern).unwrap().depth, depth, "{pattern}");
    }
}
