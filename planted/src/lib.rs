//! Planted bugs, to test whether the tests find them. They exist only with the feature
//! `planted-bugs`, which a release build refuses (`docs/develop/decisions/0010-planted-bugs.md`).

#[cfg(feature = "planted-bugs")]
mod bug;

#[cfg(feature = "planted-bugs")]
pub use bug::Bug;

/// The place of a planted bug. The code around it is complete without this line, and a crate that
/// is built without its feature `planted-bugs` does not compile it.
///
/// - `planted!(Bug => action)` does something more, or returns early. `Bug if condition` acts only
///   then.
/// - `planted!(Bug => let name = value)` replaces the value of a variable. `A | B` names two bugs.
///
/// Whatever does not fit into the line is in a module `planted` nearby.
#[macro_export]
macro_rules! planted {
    ($($bug:ident)|+ => let $name:ident = $wrong:expr) => {
        #[cfg(feature = "planted-bugs")]
        let $name = if $($crate::Bug::$bug.is_planted())||+ { $wrong } else { $name };
    };
    ($bug:ident $(if $condition:expr)? => $action:expr) => {
        #[cfg(feature = "planted-bugs")]
        if $crate::Bug::$bug.is_planted() $(&& $condition)? {
            $action;
        }
    };
}
