//! The state of all transactional ids as text.

use model::{StateField, StateFields};

use super::Transactions;

impl Transactions {
    pub fn fields(&self) -> StateFields {
        let mut fields = StateFields::new();
        for (id, transaction) in &self.by_id {
            let (subject, state) = (format!("transaction {id}"), &transaction.state);
            let partitions: Vec<_> = state.partitions.iter().map(|(topic, index)| format!("{topic}/{index}")).collect();
            let values = [
                ("state", Some(format!("{:?}", state.status))),
                ("producer", Some(state.producer.to_string())),
                ("previous producer", state.previous.map(|producer| producer.to_string())),
                ("next producer", state.next.map(|producer| producer.to_string())),
                ("epoch", Some(state.epoch.to_string())),
                ("last epoch", state.last_epoch.map(|epoch| epoch.to_string())),
                ("transaction version", Some(if state.bumps_epoch { "2" } else { "below 2" }.into())),
                ("timeout", Some(format!("{:?}", state.timeout))),
                ("partitions", Some(format!("{{{}}}", partitions.join(" ")))),
                ("started at", state.began.map(|began| began.0.to_string())),
                ("updated at", Some(state.updated.0.to_string())),
            ];
            fields
                .extend(values.into_iter().filter_map(|(name, value)| Some((StateField::new(&subject, name), value?))));
        }
        fields
    }
}
