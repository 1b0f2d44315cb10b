internal import ApusPrimitives
internal import Synchronization

/// How many connections a process takes and how fast, in all and from one address. Shared by its
/// listeners. Callable from any thread.
package final class ConnectionLimits: Sendable {
    private struct State {
        var maximum: Int
        var maximumPerAddress: Int
        var overrides: [String: Int]
        var total = 0
        var byAddress: [String: Int] = [:]
        var rates = ConnectionRates()
        var bucket = ConnectionBucket()
        var addressBuckets = AddressBuckets()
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

    /// Milliseconds until the total rate allows another connection; nil if it does now.
    func acceptDelay(at now: MonotonicTime) -> Int64? {
        state.withLock { state in
            guard let rate = state.rates.total else { return nil }
            return state.bucket.delay(rate: rate, at: now)
        }
    }

    /// Connections held now.
    package var count: Int { state.withLock { $0.total } }

    /// Counts one more connection from `address`, or says why there may be none.
    ///
    /// - Parameter beyondTotal: exempt from the total number and rate, but not from those of its address.
    func acquire(_ address: String, at now: MonotonicTime, beyondTotal: Bool = false) -> Refusal? {
        state.withLock { state in
            if !beyondTotal, state.total >= state.maximum { return .total(limit: state.maximum) }
            let perAddress = state.overrides[address] ?? state.maximumPerAddress
            let here = state.byAddress[address, default: 0]
            if here >= perAddress { return .address(address, limit: perAddress) }
            let rates = state.rates
            if let refusal = state.addressBuckets.take(address, rates, at: now) { return refusal }
            if !beyondTotal, let rate = rates.total { state.bucket.take(rate: rate, at: now) }
            state.total += 1
            state.byAddress[address] = here + 1
            return nil
        }
    }

    /// Counts one connection less; called once for each one acquired.
    func release(_ address: String) {
        state.withLock { state in
            state.total -= 1
            let here = state.byAddress[address, default: 1] - 1
            state.byAddress[address] = here > 0 ? here : nil
        }
    }

    enum Refusal: CustomStringConvertible {
        case total(limit: Int)
        case address(String, limit: Int)
        case rate(String, limit: Int, holdMilliseconds: Int64)

        var description: String {
            switch self {
            case .total(let limit): "the limit of \(limit) connections is reached (max.connections)"
            case .address(let address, let limit):
                "the limit of \(limit) connections from \(address) is reached "
                    + "(max.connections.per.ip)"
            case .rate(let address, let limit, _):
                "\(address) opens more than \(limit) connections a second (connection_creation_rate)"
            }
        }
    }
}
