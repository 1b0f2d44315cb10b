internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

// What the package's stream jobs need to know and change in their groups, beyond the public API.

extension Kafka {
    /// The group with its members; nil if it does not exist.
    package func describe(group: String) async throws -> GroupDescription? {
        try await administering { admin in
            switch try await admin.describe(groups: [group])[group] {
            case .failure(.missing)?, nil: nil
            case let outcome?: try outcome.get()
            }
        }
    }

    /// Removes static members from a group. An instance that is not a member is ignored.
    package func remove(instances: [String], from group: String) async throws {
        try await administering { try await $0.remove(instances: instances, from: group) }
    }

    /// Removes a member by its member id, unless it is gone already.
    package func remove(member: String, from group: String) async throws {
        try await administering { try await $0.send(LeaveGroupRequest(group, member: member)) }
    }

    /// The cluster's id. It is empty if the cluster is too old to have one.
    package func clusterID() async throws -> String {
        try await administering { _ in try await cluster.identifier() }
    }

    /// The text beside each of a group's committed offsets.
    package func offsetMetadata(of group: String) async throws -> [KafkaPartition: String] {
        let all = try await administering { try await $0.committedOffsets(of: group) }
        return Dictionary(all.map { (KafkaPartition($0), $1.metadata) }) { $1 }
    }

    /// Returns when no open transaction has an offset of the group for one of these partitions.
    package func awaitStableOffsets(of group: String, in partitions: [KafkaPartition]) async throws
    {
        _ = try await administering {
            try await $0.committedOffsets(of: group, stable: partitions.map(\.base))
        }
    }

    /// Deletes a group's offsets in topics that none of its members subscribes to.
    package func deleteOffsets(of group: String, in partitions: [KafkaPartition]) async throws {
        try await administering {
            try await $0.deleteOffsets(of: group, in: partitions.map(\.base))
        }
    }

    private func administering<Value>(_ call: (Admin) async throws -> Value) async throws -> Value {
        do { return try await call(Admin(cluster)) } catch { throw KafkaError.wrapping(error) }
    }
}

extension KafkaConsumer {
    /// Loses all partitions and leaves the group, even as a static member. The member joins again when
    /// its loop next asks for records.
    package func withdraw() {
        driver.step { state, now in
            guard state.machine.isRunning else { return }
            state.machine.group?.withdraw(now: now)
            state.machine.lose()
            state.machine.handover = .recovering(ask: state.machine.fetcher.asks)
        }
    }
}
