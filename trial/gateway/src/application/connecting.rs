//! Tells which traced process has opened each connection that a port of the cluster accepts.

use std::collections::VecDeque;

use model::sorted::SortedMap;

/// By port: the numbers of the processes that have begun to connect, and have not been accepted.
#[derive(Default)]
pub(super) struct Connecting {
    /// A port accepts connections in the order in which they were made.
    to_open_ports: SortedMap<usize, VecDeque<u32>>,
    /// The kernel refuses nearly all of these at once. But if an earlier connection between the same two ports is in
    /// TIME_WAIT, it repeats the attempt in real time, and the port may be open by then.
    to_closed_ports: SortedMap<usize, Vec<u32>>,
}

impl Connecting {
    pub(super) fn add_to_open_port(&mut self, port: usize, process: u32) {
        self.to_open_ports.entry(port).or_default().push_back(process);
    }

    pub(super) fn add_to_closed_port(&mut self, port: usize, process: u32) {
        self.to_closed_ports.entry(port).or_default().push(process);
    }

    /// None if no traced process can have opened the connection that this port has just accepted.
    pub(super) fn accept(&mut self, port: usize) -> Option<u32> {
        let expected = self.to_open_ports.get_mut(&port).and_then(VecDeque::pop_front);
        expected.or_else(|| self.to_closed_ports.get_mut(&port)?.pop())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_on_a_closed_port_explains_one_late_connection_to_that_port() {
        let mut connecting = Connecting::default();
        connecting.add_to_closed_port(1, 7);
        connecting.add_to_open_port(1, 8);
        assert_eq!([2, 1, 1, 1].map(|port| connecting.accept(port)), [None, Some(8), Some(7), None]);
    }
}
