package import ApusPrimitives

/// What a store does with a log that has lost records. The checkpoints and the inventory keep its values, so every opening
/// finds the loss again, until the offsets are back in the files.
extension Log {
    /// The offsets that the checkpoints gave the log when its directory was opened.
    package var checkpointedOffsets: Range<Offset> {
        plan.startOffset..<max(plan.startOffset, plan.recoveryPoint)
    }

    /// From here on the log had every record; nil if retention may have moved its start unnoticed.
    package var inventoryStart: Offset? {
        context.inventory?.expectation(
            of: topicPartition, start: plan.startOffset, wasFlushed: plan.flushedUpTo != nil)?.start
    }

    /// Makes the log damaged, and closes its files. Blocks.
    ///
    /// - Precondition: nothing has been appended since the directory was opened.
    package func refuseCalls(with error: LogError) {
        restructuring.withLock { _ in
            state.withLock { state in
                let flushed = state.contents.take()?.checkpointedEnd ?? plan.flushedUpTo
                noteDamaged(error, flushedUpTo: flushed, &state)
            }
        }
    }
}
