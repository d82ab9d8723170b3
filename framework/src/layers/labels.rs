//! Merges labels on every wanted child: the operator's keys win over the plan's. This layer ignores foreign
//! keys on the live object; server-side apply leaves them alone.

use std::{collections::BTreeMap, sync::Arc};

use tower::Service;

use crate::children::ChildPlan;
use crate::error::ReconcileError;
use crate::middleware::{Middleware, Then, impl_layer};
use crate::plan::Plan;
use crate::request::Request;

/// The labels on every child of one controller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorMetadata {
    /// Labels that win over the plan's.
    pub labels: BTreeMap<String, String>,
}

impl OperatorMetadata {
    /// The three recommended labels by which children are selected: who manages, which installation, which controller.
    pub fn standard(managed_by: &str, instance: &str, component: &str) -> Self {
        let labels = [
            ("app.kubernetes.io/managed-by", managed_by),
            ("app.kubernetes.io/instance", instance),
            ("app.kubernetes.io/component", component),
        ];
        Self {
            labels: labels
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        }
    }
}

/// A plan whose children carry the operator's labels. Only such a plan is applied: a child without them would be
/// created, never seen by the label-selected cache, and created again.
#[derive(Clone, Debug, PartialEq)]
pub struct Labelled<V>(pub Plan<V>);

/// Merges the operator's labels into every wanted child.
#[derive(Clone, Debug)]
pub struct LabelsLayer(pub Arc<OperatorMetadata>);

impl_layer!(LabelsLayer);

impl<S, K, V> Middleware<S, Request<K>> for LabelsLayer
where
    S: Service<Request<K>, Response = Plan<V>, Error = ReconcileError>,
{
    type Response = Labelled<V>;
    type Future = Then<S::Future, Self, Result<Labelled<V>, ReconcileError>>;

    fn wrap_call(&self, inner: &mut S, request: Request<K>) -> Self::Future {
        Then::new(inner.call(request), self.clone(), |plan, Self(operator)| {
            let mut plan = plan?;
            for child in &mut plan.children {
                if let ChildPlan::Want(desired) = child {
                    desired.labels.extend(
                        operator
                            .labels
                            .iter()
                            .map(|(key, value)| (key.clone(), value.clone())),
                    );
                }
            }
            Ok(Labelled(plan))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::tests::{desired, object};
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    #[tokio::test]
    async fn the_operators_keys_win_and_the_others_stay() {
        let operator = OperatorMetadata::standard("kit", "one", "c");
        let inner = service_fn(|_| async {
            let mut child = desired("n");
            child
                .labels
                .insert("app.kubernetes.io/managed-by".into(), "stranger".into());
            child.labels.insert("team".into(), "web".into());
            Ok(Plan {
                children: vec![ChildPlan::Want(Box::new(child))],
                ..Plan::new(0_u32)
            })
        });
        let Labelled(plan) = ServiceBuilder::new()
            .layer(LabelsLayer(Arc::new(operator)))
            .service(inner)
            .oneshot(object("n"))
            .await
            .unwrap();
        let ChildPlan::Want(child) = &plan.children[0] else {
            panic!()
        };
        let labels: Vec<_> = child.labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        assert_eq!(
            labels,
            [
                "app.kubernetes.io/component=c",
                "app.kubernetes.io/instance=one",
                "app.kubernetes.io/managed-by=kit",
                "team=web"
            ]
        );
        assert!(child.annotations.is_empty());
    }
}
