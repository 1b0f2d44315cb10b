internal import Synchronization

/// Results that come one by one, from any thread, handed on when all are there.
package final class Gathered<Element: Sendable>: Sendable {
    private struct State {
        var elements: [Element?]
        var open: Int
    }
    private let state: Mutex<State>
    private let then: @Sendable ([Element]) -> Void

    /// - Parameter then: called at once when `count` is 0.
    package init(_ count: Int, then: @escaping @Sendable ([Element]) -> Void) {
        state = Mutex(State(elements: Array(repeating: nil, count: count), open: count))
        self.then = then
        if count == 0 { then([]) }
    }

    /// - Precondition: once for each index.
    package func put(_ element: Element, at index: Int) {
        let all = state.withLock { state -> [Element]? in
            precondition(state.elements[index] == nil, "a result came twice")
            state.elements[index] = element
            state.open -= 1
            return state.open == 0 ? state.elements.compactMap { $0 } : nil
        }
        if let all { then(all) }
    }
}
