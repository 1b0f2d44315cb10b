/// The transactional ids of the simulated workers.
enum WorkerID {
    /// A sabotage recognises the workers' records in the transaction log by this prefix.
    static let prefix = "worker-"
}
