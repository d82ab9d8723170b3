//! The kinds of Tyk that a story runs against.

use crate::places::Kind;

/// The kind of Tyk that a test runs against.
#[derive(Clone, Debug)]
pub(crate) enum Where {
    /// Before the stand-in for a gateway, without sockets and with a paused clock.
    Memory,
    /// Over HTTP, in real time.
    Http(Kind),
}

/// Tests of these stories in all places.
macro_rules! everywhere {
    ($($story:ident),* $(,)?) => {
        mod in_memory {
            $(#[tokio::test(start_paused = true)]
            async fn $story() {
                super::$story($crate::tyk_route::tyks::Where::Memory).await;
            })*
        }
        mod in_a_dashboard {
            $(#[tokio::test]
            async fn $story() {
                super::$story($crate::tyk_route::tyks::Where::Http($crate::places::Kind::Dashboard)).await;
            })*
        }
        mod in_a_tyk_gateway {
            $(#[tokio::test]
            #[ignore = "needs a Tyk Gateway"]
            async fn $story() {
                if let Some(kind) = $crate::places::Kind::given_or_skip() {
                    super::$story($crate::tyk_route::tyks::Where::Http(kind)).await;
                }
            })*
        }
    };
}
pub(crate) use everywhere;

impl Where {
    pub(crate) fn kind(&self) -> Kind {
        match self {
            Self::Memory => Kind::Unbound,
            Self::Http(kind) => kind.clone(),
        }
    }

    /// `env.mode` of a context.
    pub(crate) fn mode(&self) -> &'static str {
        self.kind().mode()
    }
}
