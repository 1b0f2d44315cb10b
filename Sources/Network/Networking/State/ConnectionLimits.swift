internal import ApusPrimitives
internal import Synchronization

/// How many connections a process takes and how fast, in all, on one listener and from one address.
/// Shared by its listeners. Callable from any thread.
package final class ConnectionLimits: Sendable {
    /// What holds for one listener, on top of the totals; nil for no limit.
    package struct OfListener: Sendable {
        let maximum: Int?
        /// New connections a second.
        let rate: Int?

        package init(maximum: Int?, rate: Int?) { (self.maximum, self.rate) = (maximum, rate) }
    }

    private struct State {
        var maximum: Int
        var maximumPerAddress: Int
        var overrides: [String: Int]
        var total = 0
        var byAddress: [String: Int] = [:]
        var rates = ConnectionRates()
        var bucket = ConnectionBucket()
        var addressBuckets = AddressBuckets()
        var listeners: [String: OfListener] = [:]
        var byListener: [String: Int] = [:]
        var listenerBuckets: [String: ConnectionBucket] = [:]
    }

    private let state: Mutex<State>

    /// - Parameters:
    ///   - maximum: `max.connections`.
    ///   - maximumPerAddress: `max.connections.per.ip`.
    ///   - overrides: `max.connections.per.ip.overrides`, by numeric address.
    package init(
        maximum: Int = Int.max, maximumPerAddress: Int = Int.max, overrides: [String: Int] = [:]
    ) {
        state = Mutex(
            State(
                maximum: maximum, maximumPerAddress: maximumPerAddress, overrides: overrides))
    }

    /// Sets other limits. Connections that are open stay open.
    package func change(maximum: Int, maximumPerAddress: Int, overrides: [String: Int]) {
        state.withLock { state in
            (state.maximum, state.maximumPerAddress) = (maximum, maximumPerAddress)
            state.overrides = overrides
        }
    }

    /// Sets the rates of new connections. At first there are none.
    package func change(rates: ConnectionRates) { state.withLock { $0.rates = rates } }

    /// Sets the limits of single listeners, by their names. Connections that are open stay open.
    package func change(listeners: [String: OfListener]) {
        state.withLock { $0.listeners = listeners }
    }

    /// Milliseconds until the rates allow another connection to `listener`; nil if they do now.
    ///
    /// - Parameter beyondTotal: exempt from the total rate, but not from the listener's.
    func acceptDelay(on listener: String, at now: MonotonicTime, beyondTotal: Bool) -> Int64? {
        state.withLock { state in
            if let rate = state.listeners[listener]?.rate,
                let delay = state.listenerBuckets[listener]?.delay(rate: rate, at: now)
            {
                return delay
            }
            guard !beyondTotal, let rate = state.rates.total else { return nil }
            return state.bucket.delay(rate: rate, at: now)
        }
    }

    /// Connections held now.
    package var count: Int { state.withLock { $0.total } }

    /// Counts one more connection from `address`, or says why there may be none.
    ///
    /// - Parameters:
    ///   - beyondTotal: exempt from the total number and rate, but not from those of its address and its listener.
    ///   - beyondListener: exempt from its listener's number.
    func acquire(
        _ address: String, on listener: String = "", at now: MonotonicTime,
        beyondTotal: Bool = false, beyondListener: Bool = false
    ) -> Refusal? {
        state.withLock { state in
            if !beyondTotal, state.total >= state.maximum { return .total(limit: state.maximum) }
            let own = state.listeners[listener]
            if !beyondListener, let limit = own?.maximum,
                state.byListener[listener, default: 0] >= limit
            {
                return .listener(listener, limit: limit)
            }
            let perAddress = state.overrides[address] ?? state.maximumPerAddress
            let here = state.byAddress[address, default: 0]
            if here >= perAddress { return .address(address, limit: perAddress) }
            let rates = state.rates
            if let refusal = state.addressBuckets.take(address, rates, at: now) { return refusal }
            if !beyondTotal, let rate = rates.total { state.bucket.take(rate: rate, at: now) }
            if let rate = own?.rate {
                state.listenerBuckets[listener, default: .init()].take(rate: rate, at: now)
            }
            state.total += 1
            state.byListener[listener, default: 0] += 1
            state.byAddress[address] = here + 1
            return nil
        }
    }

    /// Counts one connection less; called once for each one acquired.
    func release(_ address: String, on listener: String) {
        state.withLock { state in
            state.total -= 1
            state.byListener[listener, default: 1] -= 1
            let here = state.byAddress[address, default: 1] - 1
            state.byAddress[address] = here > 0 ? here : nil
        }
    }

    enum Refusal: CustomStringConvertible {
        case total(limit: Int)
        case listener(String, limit: Int)
        case address(String, limit: Int)
        case rate(String, limit: Int, holdMilliseconds: Int64)

        /// Whether the connections of other addresses can be the reason.
        var isForLackOfRoom: Bool {
            switch self {
            case .total, .listener: true
            case .address, .rate: false
            }
        }

        var description: String {
            switch self {
            case .total(let limit): "the limit of \(limit) connections is reached (max.connections)"
            case .listener(let name, let limit):
                "the limit of \(limit) connections is reached "
                    + "(listener.name.\(name.lowercased()).max.connections)"
            case .address(let address, let limit):
                "the limit of \(limit) connections from \(address) is reached "
                    + "(max.connections.per.ip)"
            case .rate(let address, let limit, _):
                "\(address) opens more than \(limit) connections a second (connection_creation_rate)"
            }
        }
    }
}
