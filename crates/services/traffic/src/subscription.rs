//! Wakes only the streams of the instances that host nodes, so that a change to a target does not visit the fleet.

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_model::InstanceId;
use tokio::sync::watch;

use crate::model::Model;

/// The instances that host a node of a load balancer or of Service Connect.
#[derive(Default)]
pub(crate) struct Hosts(watch::Sender<BTreeSet<InstanceId>>);

impl Hosts {
    /// Takes the hosts from the model that was just published.
    pub(crate) fn update(&self, model: &Model) {
        let balancers = model.balancers.values().flat_map(|balancer| balancer.nodes.keys());
        let hosts: BTreeSet<InstanceId> = balancers
            .chain(model.service_connect.nodes.keys())
            .chain(&model.challenges.hosts)
            .copied()
            .collect();
        self.0.send_if_modified(|current| std::mem::replace(current, hosts) != *current);
    }

    pub(crate) fn contains(&self, instance: InstanceId) -> bool {
        self.0.borrow().contains(&instance)
    }

    pub(crate) fn subscribe(
        &self,
        instance: InstanceId,
        models: watch::Receiver<Arc<Model>>,
    ) -> Subscription {
        Subscription { instance, hosts: self.0.subscribe(), models }
    }
}

/// The models that concern one instance.
pub(crate) struct Subscription {
    instance: InstanceId,
    hosts: watch::Receiver<BTreeSet<InstanceId>>,
    models: watch::Receiver<Arc<Model>>,
}

impl Subscription {
    /// Waits for a newer model. If the agent has no nodes so far, it first waits until the instance hosts one.
    /// Returns `None` if the master is shutting down. Cancel safe.
    pub(crate) async fn next(&mut self, has_nodes: bool) -> Option<Arc<Model>> {
        if !has_nodes {
            self.hosts.wait_for(|hosts| hosts.contains(&self.instance)).await.map(drop).ok()?;
        }
        self.models.changed().await.ok()?;
        Some(Arc::clone(&self.models.borrow_and_update()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake, Waker};

    use futures::FutureExt;

    use super::*;
    use crate::model::Balancer;

    #[derive(Default)]
    struct Wakeups(AtomicUsize);

    impl Wake for Wakeups {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn instance_without_nodes_is_not_woken_until_the_hosts_change() {
        let hosts = Hosts::default();
        let models = watch::Sender::<Arc<Model>>::default();
        let publish = |index: u64, host: u128| {
            let nodes = [(InstanceId(host), barque_routing::elb::Node::default())].into();
            let balancers = [("web".to_owned(), Arc::new(Balancer { nodes, ..Balancer::default() }))].into();
            models.send_replace(Arc::new(Model { index, balancers, ..Model::default() }));
            hosts.update(&models.borrow());
        };
        publish(1, 1);
        let mut subscription = hosts.subscribe(InstanceId(2), models.subscribe());
        let wakeups = Arc::new(Wakeups::default());
        let mut next = subscription.next(false).boxed();
        let waker = Waker::from(Arc::clone(&wakeups));
        assert!(next.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        publish(2, 1);
        assert_eq!(wakeups.0.load(Ordering::Relaxed), 0);
        publish(3, 2);
        assert_eq!(wakeups.0.load(Ordering::Relaxed), 1);
        assert_eq!(next.now_or_never().flatten().map(|model| model.index), Some(3));
        publish(4, 1);
        let removal = subscription.next(true).now_or_never().flatten();
        assert_eq!(removal.map(|model| model.index), Some(4));
    }
}
