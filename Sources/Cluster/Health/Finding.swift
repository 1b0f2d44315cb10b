/// Something in a cluster that needs care.
package struct Finding: Sendable, Equatable {
    package enum Severity: Sendable {
        /// The cluster is not healthy.
        case problem
        /// The cluster is healthy as far as can be seen.
        case warning
    }

    package var severity = Severity.problem
    /// A word or two, such as "under-replicated".
    package let label: String
    /// What it is about, such as "Broker 3". Empty if it is about `topics`.
    package let subject: String
    /// What is wrong, and the next step.
    package let sentence: String
    /// The first few topics that are affected.
    package var topics: [String] = []
}
