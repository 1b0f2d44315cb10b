internal import ApusPrimitives

/// State that a client creates on first use and closes with itself, such as its producer.
protocol KafkaPart: AnyObject, Sendable {
    /// Finishes what is under way, and rejects further work. At `deadline` the task is cancelled and
    /// the cluster closes; this must then return promptly, leaving nobody waiting.
    func close(by deadline: MonotonicTime) async throws
}
