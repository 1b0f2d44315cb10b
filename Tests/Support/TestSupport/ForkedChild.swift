internal import Foundation

/// A copy of this process that has run a closure, and lives on until this value ends.
///
/// The child has only the calling thread, so use it in an exit test, where no other thread holds a lock.
package final class ForkedChild {
    /// What the closure has returned. False if the child has died or hangs.
    package let hasSucceeded: Bool
    private let id: pid_t

    package init(_ body: () -> Bool) throws {
        // Swift hides `fork`. Safe: this is its type in C, and the symbol lives as long as the process.
        let fork = unsafe unsafeBitCast(dlsym(nil, "fork"), to: (@convention(c) () -> pid_t).self)
        let report = Pipe()
        let output = report.fileHandleForWriting.fileDescriptor
        let id = fork()
        guard id >= 0 else { throw POSIXError(.EAGAIN) }
        if id == 0 {
            alarm(UInt32(HangDeadline.seconds))
            _ = unsafe write(output, body() ? "y" : "n", 1)
            while true { pause() }
        }
        self.id = id
        try report.fileHandleForWriting.close()
        hasSucceeded = try report.fileHandleForReading.read(upToCount: 1) == Data("y".utf8)
    }

    deinit {
        kill(id, SIGKILL)
        waitpid(id, nil, 0)
    }
}
