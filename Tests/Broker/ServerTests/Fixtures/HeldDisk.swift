import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import Dispatch
import Glibc
import Synchronization
import Testing

/// The machine's files, where syncs or reads of one partition's `.log` files wait until they are
/// let through, or syncs fail, or where there is no room for its checkpoints.
final class HeldDisk: FileFaults {
    private enum Door: Sendable { case open, closed, closedToReads, failing }

    private let partition: String
    private let door = Mutex(Door.open)
    private let reached = DispatchSemaphore(value: 0)
    private let opened = WakeUp()
    private let isFull = Atomic<Bool>(false)
    private let refusedWrites = Atomic<Int>(0)
    let syncs = Atomic<Int>(0)
    let writes = Atomic<Int>(0)
    /// Both get each path, of any partition, before the call is made.
    let (openedFiles, newDirectories) = (Hook(), Hook())

    /// - Parameter partition: the name of the partition's directory.
    init(holding partition: String) { self.partition = partition }

    /// The next sync waits.
    func hold() { door.withLock { $0 = .closed } }
    /// The next read waits.
    func holdReads() { door.withLock { $0 = .closedToReads } }
    /// From now on syncs fail.
    func fail() { door.withLock { $0 = .failing } }
    /// There is no room for checkpoints of the partition; there is room again.
    func fill() { isFull.store(true, ordering: .releasing) }
    func makeRoom() { isFull.store(false, ordering: .releasing) }
    /// So many writes to the partition's `.log` files find no room.
    func refuseWrites(_ count: Int) { refusedWrites.store(count, ordering: .relaxed) }
    /// Returns when a sync or a read waits.
    func waitUntilReached() {
        if reached.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .timedOut {
            Issue.record("nothing waits for the disk after \(HangDeadline.seconds) s")
        }
    }
    /// Lets what waits and all that comes later through.
    func release() { opened.wake() }

    private func beforeSync(_ path: String) throws(FileError) {
        syncs.add(1, ordering: .relaxed)
        let state = door.withLock { door in
            defer { if door == .closed { door = .open } }
            return door
        }
        switch state {
        case .open, .closedToReads: break
        case .closed:
            reached.signal()
            opened.sleep()
        case .failing: throw FileError(operation: "sync", path: path, code: EIO)
        }
    }

    private func beforeRead() {
        let mustWait = door.withLock { door in
            guard door == .closedToReads else { return false }
            door = .open
            return true
        }
        if !mustWait { return }
        reached.signal()
        opened.sleep()
    }

    private func isInPartition(_ path: String) -> Bool { path.contains("/\(partition)/") }
    private func isHeld(_ path: String) -> Bool { path.hasSuffix(".log") && isInPartition(path) }

    func before(_ call: FileCall, _ path: String) throws(FileError) {
        switch call {
        case .open:
            openedFiles.report(path)
            if isInPartition(path), path.hasSuffix(".tmp"), isFull.load(ordering: .acquiring) {
                throw FileError(operation: "open", path: path, code: ENOSPC)
            }
        case .createDirectory: newDirectories.report(path)
        case .read where isHeld(path): beforeRead()
        case .synchronize where isHeld(path): try beforeSync(path)
        default: break
        }
    }

    func write(_ chunks: [Bytes], at position: Int, to file: any File) throws(FileError) {
        if isHeld(file.path) {
            writes.add(1, ordering: .relaxed)
            if refusedWrites.subtract(1, ordering: .relaxed).oldValue > 0 {
                throw FileError(operation: "write", path: file.path, code: ENOSPC)
            }
        }
        try file.write(chunks, at: position)
    }
}
