internal import ApusCoordination
internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import LogCore

/// Turns the cursors of embedded stores into consumer groups when a broker starts.
///
/// Kill the broker where you like: a position is adopted once, as the order is
/// 1. the groups have the offsets, on disk;
/// 2. the store's directory says so (`StoredCursors.noteAdoption`);
/// 3. clients are served, who may move the offsets or delete the groups.
///
/// If step 1 or 2 fails, the broker logs an error and serves clients. The next start tries again, and
/// keeps what they have committed.
struct CursorAdoption {
    let configuration: BrokerConfiguration
    let storage: Storage
    let view: CurrentView
    let controller: ControllerChannel
    let coordinators: Coordinators

    /// Blocks until the cursors are adopted. It reads nothing from a directory without cursors.
    ///
    /// - Precondition: the first image is published.
    /// - Throws: only if the start is interrupted.
    func run(on network: any Network, _ interruption: StartInterruption) throws(StartError) {
        // As for the topics of a store.
        guard configuration.quorum.isAlone else { return }
        for directory in storage.directories {
            guard let failure = try adopt(in: directory, network, interruption) else { continue }
            storage.world.log(
                .error,
                "the cursors of the embedded store in \(directory.path) may not all be consumer "
                    + "groups yet: \(failure). The next start tries again")
        }
    }

    /// Returns why it failed, or nil.
    private func adopt(
        in directory: LogDirectory, _ network: any Network, _ interruption: StartInterruption
    ) throws(StartError) -> String? {
        let cursors: StoredCursors?
        do throws(LogStoreError) {
            cursors = try StoredCursors(in: directory, newTo: storage.clusterID)
        } catch {
            return error.description
        }
        guard let cursors else { return nil }
        let adoption = GroupAdoption(
            cursors.positions.map {
                ($0.cursor, $0.partition, $0.topicID, $0.offset, $0.committed)
            },
            configuration, view: view, controller: controller,
            coordinators: coordinators, loop: network.loops[0])
        let outcome = Guarded<String?>(nil)
        try interruption.wait(on: network) { done in
            adoption.run { failure in
                outcome.withLock { $0 = failure }
                done()
            }
        }
        if let failure = outcome.withLock({ $0 }) { return failure }
        do {
            try adoption.flush()
            try cursors.noteAdoption()
        } catch {
            return "\(error)"
        }
        if adoption.groupCount > 0 {
            storage.world.log(
                .info,
                "cursors of the embedded store in \(directory.path) that are now consumer groups: "
                    + "\(adoption.groupCount)")
        }
        return nil
    }
}
