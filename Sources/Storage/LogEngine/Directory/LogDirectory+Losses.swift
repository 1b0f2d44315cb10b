package import ApusPrimitives

extension LogDirectory {
    /// Of the logs that have been opened. Takes no log's lock.
    package var losses: [TopicPartition: LogLoss] {
        context.inventory?.losses.filter { log($0.key) != nil } ?? [:]
    }

    /// Writes the log start offsets. With an inventory, every log that it describes has one.
    func checkpointStarts() throws(LogError) {
        guard let inventory = context.inventory else {
            return try checkpoints.logStart.replace(context) { gather { $0.start } }
        }
        try inventory.write(context) { () throws(LogError) in
            let all = logs(where: { _ in true })
            try checkpoints.logStart.replace(context) {
                var starts = gather { $0.start }
                for log in all {
                    if let start = log.updateInventory(inventory) {
                        starts[log.topicPartition] = start
                    }
                }
                return starts
            }
            return all.map(\.topicPartition)
        }
    }

    /// As `begin`, after a loss was found: no earlier incarnation has all its records any more.
    package func beginAfterLoss(_ incarnation: UUID128) {
        try? context.world.files.remove(path + "/" + IntactIncarnations.fileName)
        IntactIncarnations.none.adding(incarnation, in: path, context.world.files)
    }
}
