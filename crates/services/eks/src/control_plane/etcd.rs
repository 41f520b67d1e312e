//! A client for the JSON gateway of an etcd member.

use super::{ETCD, ETCD_CLIENT_PORT};
use crate::driver::ClusterContext;
use crate::tunnel::{Connection, Error, JSON, Server};
use barque_model::Task;
use hyper::Method;
use serde_json::{Value, json};

/// A member as etcd knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) id: u64,
    pub(super) url: String,
    pub(super) is_learner: bool,
}

/// A connection to one member.
pub(super) struct Etcd(pub(super) Connection);

impl Etcd {
    pub(super) async fn connect(context: &ClusterContext, task: &Task) -> Result<Self, Error> {
        let server = Server { task, container: ETCD, port: ETCD_CLIENT_PORT, authority: &context.pki.etcd };
        Connection::open(&context.master, server).await.map(Self)
    }

    async fn call(&mut self, path: &str, body: Value) -> Result<Value, Error> {
        self.0.call(Method::POST, &format!("/v3/{path}"), Some((JSON, &body))).await
    }

    /// Lists the members. The read is linearizable, so it succeeds only on a voter that is part of a quorum.
    pub(super) async fn members(&mut self) -> Result<Vec<Peer>, Error> {
        let response = self.call("cluster/member/list", json!({"linearizable": true})).await?;
        let peer = |member: &Value| {
            let url = member["peerURLs"][0].as_str()?.to_owned();
            Some(Peer { id: id(&member["ID"])?, url, is_learner: member["isLearner"] == true })
        };
        let peers = response["members"].as_array().and_then(|members| members.iter().map(peer).collect());
        peers.ok_or_else(|| Error::transport("etcd's list of members is malformed"))
    }

    pub(super) async fn add_learner(&mut self, url: &str) -> Result<(), Error> {
        self.call("cluster/member/add", json!({"peerURLs": [url], "isLearner": true})).await.map(drop)
    }

    /// Makes a learner a voter. etcd refuses that until the learner has caught up.
    pub(super) async fn promote(&mut self, id: u64) -> Result<(), Error> {
        self.call("cluster/member/promote", json!({"ID": id.to_string()})).await.map(drop)
    }

    pub(super) async fn remove(&mut self, id: u64) -> Result<(), Error> {
        self.call("cluster/member/remove", json!({"ID": id.to_string()})).await.map(drop)
    }

    /// Makes `successor` the leader if this member is, which spares the cluster an election timeout.
    pub(super) async fn hand_over(&mut self, successor: u64) -> Result<(), Error> {
        let status = self.call("maintenance/status", json!({})).await?;
        if id(&status["leader"]) == id(&status["header"]["member_id"]) {
            self.call("maintenance/transfer-leadership", json!({"targetID": successor.to_string()})).await?;
        }
        Ok(())
    }
}

/// The gateway encodes 64-bit integers as strings.
fn id(value: &Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}
