internal import Glibc

/// Returns the indices of the sockets that are readable or closed. Waits for one at most `seconds`, and never more
/// than a minute.
///
/// It uses `select`, because the timeout of `poll` counts whole milliseconds.
func waitForReadable(_ sockets: [CInt], seconds: Double) -> [Int] {
    precondition(sockets.allSatisfy { $0 < FD_SETSIZE }, "too many descriptors for select")
    let microseconds = Int((min(max(seconds, 0), 60) * 1e6).rounded(.up))
    var timeout = timeval(tv_sec: microseconds / 1_000_000, tv_usec: microseconds % 1_000_000)
    var bits = [UInt64](repeating: 0, count: Int(FD_SETSIZE) / 64)
    for socket in sockets { bits[Int(socket) / 64] |= 1 << (socket % 64) }
    // `bits` has the size and the layout of an `fd_set`.
    let count = unsafe bits.withUnsafeMutableBytes { memory in
        unsafe memory.withMemoryRebound(to: fd_set.self) {
            unsafe select(FD_SETSIZE, $0.baseAddress, nil, nil, &timeout)
        }
    }
    guard count > 0 else { return [] }
    return sockets.indices.filter { index in
        let socket = Int(sockets[index])
        return bits[socket / 64] >> (socket % 64) & 1 == 1
    }
}

/// Removes the 50 µs that the kernel may add to a timeout. Call it on the main thread; later threads inherit it.
func removeTimerSlack() {
    // Both strings are literals. If this fails, waits are only less precise.
    let file = unsafe open("/proc/self/timerslack_ns", O_WRONLY)
    guard file >= 0 else { return }
    _ = unsafe write(file, "1", 1)
    close(file)
}
