/// What a job warns of when it goes on although its state, its positions and its topics do not fit each other.
package enum ProgressWarning: Hashable, Sendable {
    /// It may write results that an output has already.
    case repeatsResults
    /// This output lacks results that it has written.
    case lacksResults(topic: String)
    /// Its results lack records of an input, or count some that the input no longer has.
    case differsFromInput
}
