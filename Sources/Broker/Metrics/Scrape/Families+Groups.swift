internal import ApusGroupsAndTransactions
internal import ApusPrimitives

/// Groups by kind and state, and how far they are behind.
extension ScrapeSource {
    func groupFamilies(_ survey: GroupSurvey) -> [MetricFamily] {
        countFamilies(survey) + [
            MetricFamily(
                "kafka_consumergroup_members", .gauge, "Members of the group.",
                by: "consumergroup", survey.groups.map { ($0.id, .count($0.memberCount)) }),
            positions(
                "current_offset", "The offset that the group has committed: the next it will read.",
                survey.rows
            ) { $0.committed.rawValue },
            positions(
                "lag", "Offsets between what the group has committed and the high watermark.",
                survey.rows
            ) { $0.lag },
            sums("current_offset_sum", "The sum of the committed offsets of a topic.", survey.rows)
            {
                $0.committed.rawValue
            },
            sums("lag_sum", "The sum of the lag in a topic.", survey.rows) { $0.lag },
        ]
    }

    /// No sum is shown of which a part is unknown.
    private func sums(
        _ name: String, _ help: String, _ rows: [GroupSurvey.Row],
        _ value: (GroupSurvey.Row) -> Int64?
    ) -> MetricFamily {
        var sums: [(group: String, topic: String, value: Int64?)] = []
        for row in rows {
            let isSame =
                sums.last?.group.exact == row.group.exact && sums.last?.topic == row.partition.topic
            let before = isSame ? sums.removeLast().value : 0
            sums.append(
                (
                    row.group, row.partition.topic,
                    before.flatMap { sum in value(row).map { sum &+ $0 } }
                ))
        }
        return MetricFamily("kafka_consumergroup_\(name)", .gauge, help, sums) { sum, writer in
            writer.label("consumergroup", sum.group)
            writer.label("topic", sum.topic)
        } value: { sum in
            sum.value.map { .count($0) }
        }
    }

    private func positions(
        _ name: String, _ help: String, _ rows: [GroupSurvey.Row],
        _ value: @escaping @Sendable (GroupSurvey.Row) -> Int64?
    ) -> MetricFamily {
        MetricFamily("kafka_consumergroup_\(name)", .gauge, help, rows) { row, writer in
            writer.label("consumergroup", row.group)
            writer.label("topic", row.partition.topic)
            writer.label("partition", String(row.partition.partition.rawValue))
        } value: { row in
            value(row).map { .count($0) }
        }
    }

    private func countFamilies(_ survey: GroupSurvey) -> [MetricFamily] {
        let types = ["classic", "consumer", "share", "streams"].map { ($0, survey.count(type: $0)) }
        let states = ["Empty", "Assigning", "Reconciling", "Stable"].map {
            ($0.lowercased(), survey.count(type: "consumer", state: $0))
        }
        func classic(_ name: String, _ help: String, _ count: Int) -> MetricFamily {
            MetricFamily(
                "kafka_coordinator_group_groupmetadatamanager_\(name)", .gauge, help,
                .count(count))
        }
        return [
            MetricFamily(
                "kafka_server_group_coordinator_metrics_group_count", .gauge,
                "Groups, by the protocol of their members.", by: "protocol",
                types.map { ($0, .count($1)) }),
            MetricFamily(
                "kafka_server_group_coordinator_metrics_consumer_group_count", .gauge,
                "Groups of the new protocol, by state.", by: "state",
                states.map { ($0, .count($1)) }),
            MetricFamily(
                "kafka_server_group_coordinator_metrics_share_group_count", .gauge,
                "Share groups, by state.", by: "state",
                ["Empty", "Stable"].map {
                    ($0.lowercased(), .count(survey.count(type: "share", state: $0)))
                }),
            MetricFamily(
                "kafka_server_group_coordinator_metrics_streams_group_count", .gauge,
                "Streams groups, by state.", by: "state",
                ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"].map { state in
                    let label = state == "NotReady" ? "not_ready" : state.lowercased()
                    return (label, .count(survey.count(type: "streams", state: state)))
                }),
            classic("numgroups", "Groups of the classic protocol.", types[0].1),
            classic("numoffsets", "Offsets committed, of all groups.", survey.rows.count),
        ]
            + ["PreparingRebalance", "CompletingRebalance", "Stable", "Empty"].map { state in
                classic(
                    "numgroups\(state.lowercased())", "Groups of the classic protocol in \(state).",
                    survey.count(type: "classic", state: state))
            }
    }
}
