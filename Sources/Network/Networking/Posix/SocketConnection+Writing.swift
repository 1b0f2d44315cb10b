internal import ApusPrimitives
internal import CApusPlatform
internal import Synchronization

extension SocketConnection {
    /// What one connection may send in a turn before others have theirs.
    private static let bytesATurn = 4 << 20
    /// What is read at once of a file that has no descriptor.
    private static let chunk = 256 << 10
    /// With so many bytes of files to send, corking the socket saves more than its two system calls.
    private static let corkedBytes = 256 << 10
    private static let hasLoggedCopying = Atomic(false)

    func reserveReply() -> ReplySlot {
        home.requireCurrent()
        return replies.reserve(requestBytes: deliveredBytes)
    }

    func complete(_ slot: ReplySlot, with payloads: [Payload]) { finish(slot, payloads) }

    func complete(_ slot: ReplySlot, withFrame frame: Bytes) {
        finish(slot, CollectionOfOne(.bytes(frame)))
    }

    private func finish(_ slot: ReplySlot, _ payloads: some Collection<Payload>) {
        home.requireCurrent()
        if case .closed = phase { return }
        replies.complete(slot, with: payloads, into: &output)
        askForFlush()
    }

    func whenEnding(_ slot: ReplySlot, _ wait: ReplyWait, _ body: @escaping @Sendable () -> Void) {
        home.requireCurrent()
        // The end came while the request was in the background.
        if case .longPoll = wait, !isOpen { home.execute(body) }
        replies.setEnding(of: slot, wait, body)
        noteMemory()
        if case .shortReply = wait { readOnIfRelieved() }
    }

    func send(_ payloads: [Payload]) {
        home.requireCurrent()
        guard isOpen else { return }
        output.append(payloads)
        awaitAcknowledgement()
        askForFlush()
    }

    func whenSent(_ body: @escaping @Sendable () -> Void) {
        home.requireCurrent()
        if isClosed { return }
        sentNotice = body
        askForFlush()
    }

    func askForFlush() {
        if waitsForFlush { return }
        waitsForFlush = true
        home.flushLater(self)
    }

    /// Sends until nothing waits, the socket is full, or the turn's share is used.
    func flush() {
        waitsForFlush = false
        var share = Self.bytesATurn
        let isCorked = mayWrite && output.bytesInFiles >= Self.corkedBytes
        if isCorked { cork(true) }
        // TLS repeats a write that would block, so its bytes have to stay in the queue.
        let scratch = unsafe (tls == nil ? home.sendScratch : nil)
        while mayWrite, let front = unsafe output.front(into: home.vectors, copyingTo: scratch) {
            if case .closed = phase { return }
            if share <= 0 {
                if isCorked { cork(false) }
                waitsForFlush = true
                return home.flushNextTurn(self)
            }
            share -= sendOnce(front)
        }
        if isCorked { cork(false) }
        noteMemory()
        endIfNothingIsOwed()
        readOnIfRelieved()
        if output.isEmpty, let notice = sentNotice {
            sentNotice = nil
            notice()
        }
    }

    /// A corked socket sends only full packets. Otherwise each piece of a file ends in a short one.
    private func cork(_ isOn: Bool) {
        // A closed descriptor may already belong to another connection.
        if isClosed { return }
        System.cork(descriptor, isOn)
    }

    /// One system call's worth; returns how many bytes went.
    private func sendOnce(_ front: WriteQueue.Front) -> Int {
        let result: IOResult
        switch front {
        case .memory(let vectors, let more):
            if let tls { return send(vectors, over: tls) }
            result = unsafe System.send(descriptor, home.vectors, count: vectors, more: more)
        case .file(let region):
            // What is encrypted has to pass through this process.
            guard tls == nil, System.canSendFiles, let file = region.file.descriptor else {
                return load(region)
            }
            result = System.sendFile(
                descriptor, file: file, position: region.position, count: region.count)
            if case .done(0) = result {
                home.log(.error, "\(region.file.path) ended before a piece that is being sent")
                end("\(region.file.path) ended \(region.count) bytes early")
                return 0
            }
            if case .failed(let code) = result, Self.blamesFile(code) {
                return copy(region, after: code)
            }
        }
        switch result {
        case .done(let count):
            output.consume(count)
            lastActivity = home.now
            return count
        case .wouldBlock:
            waitForRoomInSocket()
        case .failed(let code):
            end("cannot send", code: code)
        }
        return 0
    }

    private func send(_ vectors: Int, over tls: TLSSession) -> Int {
        switch unsafe tls.send(home.vectors, count: vectors) {
        case .done(let count):
            output.consume(count)
            lastActivity = home.now
            return count
        case .wouldBlock, .goesOn: waitForRoomInSocket()
        case .failed: end("TLS failed: \(tls.problem)")
        }
        return 0
    }

    private func waitForRoomInSocket() {
        mayWrite = false
        home.watchAgain(descriptor, for: tls?.writingAwaitsReading == true ? .readable : .writable)
    }

    /// Whether an error of `sendfile` is about the file, not the connection.
    private static func blamesFile(_ code: CInt) -> Bool {
        [EINVAL, ENOSYS, EOPNOTSUPP, ESPIPE, EIO].contains(code)
    }

    /// Some file systems do not support `sendfile`. If reading fails too, `load` logs that.
    private func copy(_ region: FileRegion, after code: CInt) -> Int {
        if code != EIO, !Self.hasLoggedCopying.exchange(true, ordering: .relaxed) {
            home.log(
                .warn,
                "sendfile does not work for \(region.file.path): \(System.text(code)); "
                    + "such files are copied through memory")
        }
        return load(region)
    }

    /// Brings a part of a file into memory, if `sendfile` cannot send it or it is to be encrypted.
    private func load(_ region: FileRegion) -> Int {
        do throws(FileError) {
            let count = min(region.count, Self.chunk)
            output.replaceFront(with: try region.file.read(count: count, at: region.position))
        } catch {
            home.log(.error, "cannot send a piece of a file: \(error)")
            end("cannot send: \(error)")
        }
        return 0
    }
}
