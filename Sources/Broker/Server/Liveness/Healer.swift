internal import ApusHealing
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings

/// Steps the `HealingMachine` for both watches, and disconnects the clients when the broker fences itself.
///
/// Clients ask for metadata on the connections that they have, so an error would not move them. Afterwards the handlers
/// close each connection that writes (`Liveness.isSelfFenced`).
struct Healer: Sendable {
    let view: CurrentView
    let network: any Network
    let log: any LogSink

    /// Callable from any thread.
    @discardableResult func observe(_ observation: HealingObservation) -> HealingVerdict {
        let (old, new) = view.liveness.observe(observation)
        if old.isSelfFenced, !new.isSelfFenced { log(.info, "this broker takes writers again") }
        if new.isSelfFenced, !old.isSelfFenced {
            disconnect(
                "this broker is \(new.hasLostToStall ? "stalled" : "cut off from its cluster")")
        }
        if new.work.shedsClients && !old.work.shedsClients
            || new.work.shedsClientsAgain && !old.work.shedsClientsAgain
        {
            disconnect("this broker's network link is narrow")
        }
        return new
    }

    private func disconnect(_ reason: String) {
        log(.warn, "\(reason): it disconnects writers, so that they find the new leaders")
        network.closeConnections(of: Set(view.now.settings.listeners.map(\.name)), reason)
    }
}
