internal import ApusCoordination
internal import ApusPrimitives

/// This node's part in the metadata quorum, under the names of Kafka's `raft-metrics`.
extension MetricsSource {
    func quorumFamilies(_ quorum: QuorumSurvey) -> [MetricFamily] {
        func family(_ name: String, _ help: String, _ value: MetricValue?) -> MetricFamily {
            MetricFamily("kafka_server_raftmetrics_\(name)", .gauge, help, [value]) { _, _ in
            } value: { value in
                value
            }
        }
        func times(
            _ name: String, _ what: String, _ summary: RecentTimes.Summary?
        ) -> [MetricFamily] {
            [
                family(
                    "\(name)_latency_avg", "Milliseconds \(what), on average.",
                    summary.map { .decimal($0.average, places: 6) }),
                family(
                    "\(name)_latency_max", "Milliseconds \(what), at most.",
                    summary.map { .decimal($0.maximum, places: 6) }),
            ]
        }
        let state = MetricFamily(
            "kafka_server_raftmetrics_current_state", .gauge,
            "1 for this node's role in the metadata quorum.", by: "current_state",
            [(quorum.state, .count(1))])
        return [
            state,
            family(
                "current_leader", "The node that leads the quorum; -1 while none is known.",
                .signed(Int64(quorum.leader.rawValue))),
            family(
                "current_vote", "The node that this node voted for in the epoch; -1 for none.",
                .signed(Int64(quorum.vote.rawValue))),
            family(
                "current_epoch", "The quorum's epoch: it grows with each election.",
                .signed(Int64(quorum.epoch.rawValue))),
            family(
                "high_watermark", "Metadata records below this offset are committed.",
                .signed(quorum.highWatermark.rawValue)),
            family(
                "log_end_offset", "The offset that the next metadata record gets on this node.",
                .signed(quorum.logEnd.rawValue)),
            family(
                "log_end_epoch", "The epoch of the last metadata record on this node.",
                .signed(Int64(quorum.lastEpoch.rawValue))),
            family("number_of_voters", "Voters of the quorum.", .count(quorum.voterCount)),
            family(
                "number_of_observers", "Nodes that follow the quorum without a vote.",
                quorum.observerCount.map { .count($0) }),
        ]
            + times("commit", "from a metadata record to its commit", quorum.commits)
            + times("election", "that an election took", quorum.elections)
    }
}
