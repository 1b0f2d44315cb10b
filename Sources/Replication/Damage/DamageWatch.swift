package import ApusConnections
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings

/// Finds damaged batches in this broker's logs, and has them rewritten from another replica, which also fills the
/// logs' gaps. Callable from any thread; `DamageRepairs` and `Refills` do the work on a loop.
package final class DamageWatch: Sendable {
    /// Ends when the broker stops.
    let scope: Scope
    private let repairs: LoopBound<DamageRepairs>
    private let refills: LoopBound<Refills>

    package init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World,
        meter: DamageMeter?
    ) {
        let scope = Scope(on: network.loops[0])
        self.scope = scope
        repairs = LoopBound(
            DamageRepairs(
                configuration, view: view, network: network, world: world, meter: meter,
                scope: scope),
            on: scope.loop)
        let reader = ReplicaReader(configuration, view: view, network: network, loop: scope.loop)
        refills = LoopBound(
            Refills(view: view, reader: reader, world: world, scope: scope), on: scope.loop)
    }

    /// From now on, it fills the gaps that are found in the logs of a broker's partitions.
    func fillGaps(foundIn context: PartitionContext) {
        let fill: @Sendable (Set<TopicPartition>) -> Void = { [weak self] ids in
            guard let self else { return }
            scope.execute { [refills] in refills.value.add(ids) }
        }
        context.whenGapsAreFound.withLock { $0 = fill }
    }

    package func start() { scope.execute { [repairs] in repairs.value.start() } }

    package func stop() {
        scope.execute { [scope, repairs] in
            scope.end()
            repairs.value.stop()
        }
    }

    /// Somebody may have found damage there.
    package func suspect(_ partition: Partition, at offset: Offset) {
        scope.execute { [repairs] in repairs.value.suspect(partition, at: offset) }
    }

    /// As `suspect`, for damage that was found: it is never skipped, so the caller bounds its calls.
    ///
    /// - Parameter done: called on the loop after the attempt, whatever its result, unless the broker stops.
    func repair(
        _ partition: Partition, at offset: Offset, then done: @escaping @Sendable () -> Void
    ) {
        scope.execute { [repairs] in repairs.value.enqueue(partition, at: offset, then: done) }
    }
}
