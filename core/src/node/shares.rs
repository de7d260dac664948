//! Routes between share delivery, the coordinators and the controller.

use super::{Lent, Node};
use crate::auth::Principal;
use crate::config::share::QUEUE_ENABLE;
use crate::context::{RequestContext, TurnContext};
use crate::delivery::Output;
use sordini_wire::message::create_topics::{CreatableTopic, CreatableTopicConfig};
use sordini_wire::primitive::Str;

impl Node {
    /// End of a turn. Writes that stay on this node join the commit batch of the same turn.
    pub(super) fn flush_shares(&mut self, ctx: &mut TurnContext<'_>) {
        self.receive_share_messages(ctx);
        let (Lent { deliveries, replicas, .. }, mut cx) = self.lend(ctx);
        deliveries.flush(replicas, &mut cx);
        loop {
            let output = self.deliveries.take_output();
            if output.is_empty() {
                return;
            }
            for output in output {
                let (Lent { coordinators, replicas, .. }, mut cx) = self.lend(ctx);
                match output {
                    Output::Send(to, message) => {
                        coordinators.send_share(replicas, &mut cx, to, message);
                    }
                    Output::Respond(needs, to, message) => {
                        coordinators.respond_share(needs, to, message);
                    }
                    Output::CreateQueue(name) => self.create_queue(ctx, name),
                }
            }
            self.receive_share_messages(ctx);
        }
    }

    fn receive_share_messages(&mut self, ctx: &mut TurnContext<'_>) {
        for (from, message) in self.coordinators.take_share_inbox() {
            let (Lent { deliveries, replicas, .. }, mut cx) = self.lend(ctx);
            deliveries.receive(replicas, &mut cx, from, message);
        }
    }

    fn create_queue(&mut self, ctx: &TurnContext<'_>, name: Str) {
        let (key, value) = (Str::of(QUEUE_ENABLE), Some(Str::of("true")));
        let topic = CreatableTopic {
            name,
            num_partitions: -1,
            replication_factor: -1,
            configs: vec![CreatableTopicConfig { name: key, value, ..Default::default() }],
            ..Default::default()
        };
        let program = RequestContext { principal: Principal::PROGRAM, ..Default::default() };
        let Node { controller, replicas, peers, .. } = self;
        controller.request_topics(replicas, peers, ctx.now.mono, &program, vec![topic]);
    }
}
