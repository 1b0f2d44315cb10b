internal import ApusPrimitives
internal import CApusEpoll
internal import Glibc

/// The system calls of a replica for one record after another, and the record's CRC.
///
/// It receives a message and writes it. For each follower it reads the message back and sends it.
/// If it syncs, it does so next, in a file that need not grow. It responds when all followers have. Each receive follows an `epoll_wait`.
struct ReplicaLoop {
    /// About the size of a follower's fetch request, and of a produce response.
    static let replyBytes = 64

    private let file: CInt
    private let size: Int
    private let isSynced: Bool
    private let followers: [BlockingSocket]

    init(file: CInt, size: Int, isSynced: Bool, followers ports: ArraySlice<Int>)
        throws(BenchmarkFailed)
    {
        self.isSynced = isSynced
        if isSynced {
            let zeros = [UInt8](repeating: 0, count: 4096)
            for _ in 0..<1024 { unsafe write(file, zeros, zeros.count) }
            fsync(file)
        }
        self.file = file
        self.size = size
        followers = try ports.map { (port) throws(BenchmarkFailed) in
            try BlockingSocket(port: UInt16(clamping: port))
        }
    }

    /// Returns when a peer closes. Messages are small, so they come whole.
    func serve(_ source: CInt) throws(BenchmarkFailed) {
        let epoll = epoll_create1(CInt(EPOLL_CLOEXEC))
        for peer in [source] + followers.map(\.descriptor)
        where apus_epoll_control(epoll, EPOLL_CTL_ADD, peer, EPOLLIN.rawValue, UInt64(peer)) != 0 {
            throw BenchmarkFailed("no epoll: \(lastError())")
        }
        var events = unsafe [epoll_event](repeating: epoll_event(), count: 4)
        var memory = [UInt8](repeating: 0, count: max(size, Self.replyBytes))
        var (end, awaited): (off_t, Int) = (0, 0)
        while true {
            let count = unsafe epoll_wait(epoll, &events, 4, -1)
            for index in 0..<Int(max(count, 0)) {
                let peer = CInt(unsafe apus_epoll_tag(&events[index]))
                guard unsafe recv(peer, &memory, size, 0) > 0 else { return }
                if peer == source {
                    try replicate(&memory, at: end)
                    (end, awaited) = (end + off_t(size), followers.count)
                } else {
                    awaited -= 1
                }
                if awaited == 0 { unsafe send(source, memory, Self.replyBytes, CInt(MSG_NOSIGNAL)) }
            }
        }
    }

    private func replicate(_ memory: inout [UInt8], at position: off_t) throws(BenchmarkFailed) {
        let sum = unsafe memory.withUnsafeBytes { unsafe CRC32C.checksum($0) }
        memory[0] = UInt8(truncatingIfNeeded: sum)
        guard unsafe pwrite(file, memory, size, position) == size else {
            throw BenchmarkFailed("cannot write: \(lastError())")
        }
        for follower in followers {
            guard unsafe pread(file, &memory, size, position) == size,
                unsafe send(follower.descriptor, memory, size, CInt(MSG_NOSIGNAL)) == size
            else { throw BenchmarkFailed("cannot pass a record on: \(lastError())") }
        }
        if isSynced, fdatasync(file) != 0 { throw BenchmarkFailed("cannot sync: \(lastError())") }
    }
}
