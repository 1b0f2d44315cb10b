package import ApusConnections
internal import ApusNetworking
package import ApusPrimitives
package import ApusSettings

/// Finds damaged batches in this broker's logs, and has them rewritten from another replica. Callable from any
/// thread; `DamageRepairs` does the work on a loop.
package final class DamageWatch: Sendable {
    /// Ends when the broker stops.
    let scope: Scope
    private let repairs: LoopBound<DamageRepairs>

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
