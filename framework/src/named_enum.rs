//! Defines enums whose variants have published names. No such enum lives here.

/// Defines an enum of unit variants with `ALL`, `as_str` and `Display`, so that no list can miss a variant. A variant's
/// name is its identifier, or the text after `=`. The enum must derive `Copy`.
///
/// ```
/// reconcile_kit::named_enum! {
///     #[derive(Clone, Copy)]
///     enum Reason { Ready, NotFound = "NoSuchPage", }
/// }
/// assert_eq!(Reason::ALL.map(Reason::as_str), ["Ready", "NoSuchPage"]);
/// ```
#[macro_export]
macro_rules! named_enum {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($(#[$doc:meta])* $variant:ident $(= $text:literal)?,)* }) => {
        $(#[$meta])*
        $vis enum $name { $($(#[$doc])* $variant,)* }

        impl $name {
            /// Every variant, in the order of the definition.
            pub const ALL: [Self; [$(stringify!($variant)),*].len()] = [$(Self::$variant),*];

            /// Returns the published name.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => [$($text,)? stringify!($variant)][0],)* }
            }
        }

        impl ::std::fmt::Display for $name {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}
