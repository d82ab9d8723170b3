//! Runs a story against each kind of Tyk.

/// Tests of these stories in all places.
macro_rules! everywhere {
    ($($story:ident),* $(,)?) => {
        mod in_memory {
            $(#[tokio::test(start_paused = true)]
            async fn $story() {
                super::$story($crate::places::Kind::Unbound).await;
            })*
        }
        mod in_a_dashboard {
            $(#[tokio::test(start_paused = true)]
            async fn $story() {
                super::$story($crate::places::Kind::Dashboard).await;
            })*
        }
        mod in_a_tyk_gateway {
            $(#[tokio::test]
            #[ignore = "needs a Tyk Gateway"]
            async fn $story() {
                if let Some(kind) = $crate::places::Kind::given_or_skip() {
                    super::$story(kind).await;
                }
            })*
        }
    };
}
pub(crate) use everywhere;
