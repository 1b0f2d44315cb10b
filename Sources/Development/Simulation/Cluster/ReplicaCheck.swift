/// Compares what the nodes of a cluster have of one log.
struct ReplicaCheck {
    /// The name of the log's directory.
    let log: String

    /// How the nodes' logs differ; nil where they are equal to the byte.
    func difference(among nodes: [SimulatedNode]) -> String? {
        let logs = nodes.map { StoredLog(of: log, on: $0.content) }
        for (node, log) in zip(nodes, logs) where log.content != logs[0].content {
            let ends = logs.map { "\($0.end)" }.joined(separator: ", ")
            let place = zip(logs[0].batches, log.batches).first { $0 != $1 }
            let what =
                place.map { "\($0.text) there, \($1.text) here" } ?? "one of them goes on"
            return "\(self.log) on node \(node.id) is not what node \(nodes[0].id) has: \(what); "
                + "they end at \(ends)"
        }
        return nil
    }
}
