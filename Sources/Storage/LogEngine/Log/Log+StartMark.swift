internal import ApusPrimitives

extension Log {
    /// Brings the `StartMark` of a broker's log up to date. Blocks.
    ///
    /// - Returns: the log's directory, if its names have changed and need a sync.
    func markStart() throws(LogError) -> String? {
        guard hasStartMark, dueStartMark != nil else { return nil }
        return try restructure { () throws(LogError) -> String? in
            let (files, directory) = (context.files, state.withLock { $0.directory })
            // Whoever uses the log next reports a directory that cannot be read.
            guard let due = dueStartMark, let found = try? StartMark.all(in: directory, files)
            else { return nil }
            var wanted: [Offset] = []
            if case .at(let start) = due { wanted = [start] }
            if state.withLock({ $0.contents == nil }) {
                // Only the names can tell whether a segment begins below the start.
                guard let names = try? files.list(directory) else { return nil }
                wanted.removeAll { start in
                    !names.contains { $0.hasSuffix(".log") && $0 < LogFileName.name(start, .log) }
                }
            }
            try context.writingIfRoom("the start of log \(topicPartition)") {
                () throws(FileError) in
                var old = found.filter { !wanted.contains($0) }.map {
                    StartMark.path($0, in: directory)
                }
                for start in wanted where !found.contains(start) {
                    let path = StartMark.path(start, in: directory)
                    if let last = old.popLast() {
                        try files.rename(last, to: path)
                    } else {
                        _ = try files.open(path, .create)
                    }
                }
                try files.removeIfPresent(old)
                state.withLock { [wanted] in $0.startMark = wanted.isEmpty ? .absent : due }
            }
            return found == wanted ? nil : directory
        }
    }

    /// Call it before the log start offset is lowered.
    ///
    /// - Precondition: `restructuring` is held.
    func removeStartMark() throws(LogError) {
        guard hasStartMark else { return }
        let directory = state.withLock { $0.directory }
        let found = try context.reading { () throws(FileError) -> [Offset] in
            do throws(FileError) { return try StartMark.all(in: directory, context.files) } catch {
                // The truncation itself deals with a directory that was removed by hand.
                if error.isMissing { return [] }
                throw error
            }
        }
        if found.isEmpty { return }
        state.withLock { $0.startMark = .absent }
        try context.committing { () throws(FileError) in
            try context.files.removeIfPresent(found.map { StartMark.path($0, in: directory) })
        }
        try context.synchronizeNames(in: directory)
    }

    private var hasStartMark: Bool {
        context.repairsLogs && LogInventory.covers(topicPartition)
    }

    /// nil if the mark is up to date, or the log cannot be used.
    private var dueStartMark: StartMark.Knowledge? {
        state.withLock { state in
            if case .unopened = state.phase {
                return state.startMark == .unknown && plan.startOffset > .zero
                    ? .at(plan.startOffset) : nil
            }
            guard let start = state.contents?.startOffset,
                let first = state.contents?.segments.first?.baseOffset
            else { return nil }
            let due: StartMark.Knowledge = start > first ? .at(start) : .absent
            return due == state.startMark ? nil : due
        }
    }
}
