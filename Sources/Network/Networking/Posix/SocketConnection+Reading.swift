internal import ApusPrimitives

extension SocketConnection {
    /// What one connection may receive in a turn before others have theirs and answers leave.
    private static let bytesATurn = 1 << 20
    /// After a long frame another is likely: so much is read of it to see its length, and the rest
    /// goes straight into its own memory. A shorter frame's head is copied for less than a system
    /// call.
    private static let longFrame = 32 << 10
    private static let peek = 256

    /// Whether the peer is owed so much that it has to wait: from a limit reached until half of it
    /// is gone.
    private func mustHoldBack() -> Bool {
        if replies.hasReached(options, with: output) || isImmodest { isHeldBack = true }
        return isHeldBack
    }

    /// Whether it keeps more than it may while memory is short.
    private var isImmodest: Bool {
        isCrowded ? keptBytes > 0 : home.isMemoryShort(for: self) && keptBytes > KeptMemory.modest
    }

    /// Whether it is one of too many clients that keep memory; see `KeptMemory`.
    private var isCrowded: Bool { home.isCrowded && !isOfCluster }

    func mute() {
        home.requireCurrent()
        replies.mutes += 1
    }

    func unmute() {
        home.requireCurrent()
        replies.mutes -= 1
        readOnIfRelieved()
    }

    /// Goes on reading if it stopped for what the peer was owed, and half of that is gone.
    func readOnIfRelieved() {
        guard isHeldBack, replies.isRelieved(of: options, with: output), !isImmodest else { return }
        isHeldBack = false
        if isOpen, mayRead || unparsed != nil { readNextTurn() }
    }

    func readNextTurn() {
        if waitsToRead { return }
        waitsToRead = true
        home.readLater(self)
    }

    func readAgain() {
        waitsToRead = false
        read()
    }

    /// There is something to read: now, or where the last requests took long, when its turn comes.
    func readWhenDue() {
        if takesLong { readNextTurn() } else { read() }
    }

    /// Whether the frames of this turn have taken their time.
    private func hasHadItsTime() -> Bool { home.look() >= turnEnds }

    /// Receives and hands out frames until the socket is empty, the peer is held back, or the
    /// turn's share is used.
    func read() {
        if waitsToRead { return }
        turnEnds = MonotonicTime(nanoseconds: home.lastLook.nanoseconds + home.nanosecondsATurn)
        takesLong = false
        receive()
        noteMemory()
        let tookLong = hasHadItsTime()
        // One long turn after many short ones says that the thread had to wait, not that the peer asks for much.
        takesLong = tookLong && (wantsNextTurn || shortTurns < 8)
        shortTurns = tookLong ? 0 : shortTurns + 1
        if wantsNextTurn {
            wantsNextTurn = false
            readNextTurn()
        }
    }

    private func receive() {
        if let chunk = unparsed {
            if !isOpen || mustHoldBack() { return }
            unparsed = nil
            parse(chunk)
        }
        var share = Self.bytesATurn
        while isOpen, mayRead, unparsed == nil, !mustHoldBack() {
            if share < Self.bytesATurn, share <= 0 || hasHadItsTime() {
                wantsNextTurn = true
                return
            }
            share -= receiveOnce()
        }
    }

    /// One system call's worth, of the frame under way and of what follows it; returns how many
    /// bytes came.
    private func receiveOnce() -> Int {
        let body = unsafe frames.freeMemory ?? UnsafeMutableRawBufferPointer(start: nil, count: 0)
        let length = max(frames.recentLength, frames.reservedBytes)
        let isCrowded = isCrowded
        let limit = isCrowded ? KeptMemory.small : ReadStorage.capacity
        let next = unsafe home.readStorage.room(limit: length > Self.longFrame ? Self.peek : limit)
        // A message for TLS itself counts little, but takes its time.
        guard let result = unsafe receive(into: body, then: next) else { return 1 }
        switch result {
        case .wouldBlock:
            waitForInput()
            return 0
        case .failed(let code):
            end("cannot receive", code: code)
            return 0
        case .done(0):
            inputEnded()
            return 0
        case .done(let count):
            lastActivity = home.now
            // A call that brings less than asked for has emptied the socket, and what comes later
            // is told again. The end of the peer's sending, once told, is not: it is read to the
            // end. TLS gives a record at a time, whatever the socket has.
            if tls == nil, count < body.count + next.count, !peerEnded { waitForInput() }
            let ofBody = min(count, body.count)
            let chunk = count > ofBody ? home.readStorage.claim(count - ofBody) : nil
            if ofBody > 0, pace.advance(by: ofBody, at: home.now) { home.noteSlowFrame() }
            if ofBody > 0, let frame = frames.received(ofBody) {
                deliver(frame)
                frameMemory?.release(of: self)
            }
            // A copy, because whoever keeps a slice keeps the whole storage.
            if let chunk { parse(isCrowded ? Bytes(chunk.array) : chunk) }
            return count
        }
    }

    private func waitForInput() {
        mayRead = false
        // A closed descriptor may already belong to another connection.
        if isClosed { return }
        home.watchAgain(descriptor, for: tls?.readingAwaitsWriting == true ? .writable : .readable)
    }

    /// Returns nil where something came that is nothing for the handler.
    private func receive(
        into body: UnsafeMutableRawBufferPointer, then next: UnsafeMutableRawBufferPointer
    ) -> IOResult? {
        guard let tls else { return unsafe System.receive(descriptor, into: body, then: next) }
        let wasEstablished = tls.isEstablished
        // This read may take what a write waits for, before the poller has seen it.
        if !mayWrite, tls.writingAwaitsReading { home.watchAgain(descriptor, for: .writable) }
        switch unsafe tls.receive(into: body.isEmpty ? next : body) {
        case .done(let count): return .done(count)
        case .wouldBlock: return .wouldBlock
        case .goesOn: return nil
        case .failed:
            let problem = tls.problem
            if wasEstablished {
                end("TLS failed: \(problem)")
            } else {
                let hint =
                    TLSSession.handshakeHints[problem].map { "; \($0)" } ?? ""
                violation("TLS failed: \(problem)\(hint)")
            }
            return .wouldBlock
        }
    }

    private func deliver(_ frame: Bytes) {
        deliveredBytes = frame.count
        handler?.received(frame: frame, on: self)
        deliveredBytes = 0
        if isCrowded { noteMemory() }
    }

    /// Hands out the frames of a chunk; keeps what is left of it when reading has to stop.
    private func parse(_ chunk: Bytes) {
        var cursor = 0
        defer { if exchange(&hasMoreInput, with: false) { handler?.receivingPaused(on: self) } }
        while isOpen {
            if cursor < chunk.count, mustHoldBack() {
                unparsed = chunk.slice(cursor..<chunk.count)
                return
            }
            let reserved = frames.reservedBytes
            switch frames.next(from: chunk, at: &cursor, limit: frameLimit) {
            case .frame(let frame):
                hasMoreInput = cursor < chunk.count
                deliver(frame)
                if reserved > 0 { frameMemory?.release(of: self) }
                if isOpen, cursor < chunk.count, hasHadItsTime() {
                    unparsed = chunk.slice(cursor..<chunk.count)
                    wantsNextTurn = true
                    return
                }
            case .needsMore:
                return
            case .needsMemory(let length):
                // Every readiness of the socket comes by here again.
                if waitsForMemory || !reserveMemory(length) {
                    unparsed = chunk.slice(cursor..<chunk.count)
                    return
                }
                frames.reserve()
                pace.begin(at: home.now)
            case .violation(let what):
                violation(what)
            }
        }
    }

    /// Forgets a frame of which only a part came.
    func dropFrameUnderWay() {
        let reserved = frames.reservedBytes
        frames = FrameAssembler(options.framing)
        if reserved > 0 { frameMemory?.release(of: self) }
    }

    /// Returns false where the frame has to wait for memory.
    private func reserveMemory(_ length: Int) -> Bool {
        if isCrowded, length > KeptMemory.small {
            waitsForMemory = true
            home.waitForRoom(self)
            return false
        }
        guard let frameMemory, !frameMemory.reserve(length, for: self, at: home.now) else {
            return true
        }
        waitsForMemory = true
        waitForMemory(frameMemory, length)
        return false
    }

    private func waitForMemory(_ memory: FrameMemory, _ length: Int) {
        let time = home.now.adding(milliseconds: FrameMemory.patienceMilliseconds)
        memoryTimer = home.schedule(at: time) { [weak self] in
            guard let self, waitsForMemory, !isClosed else { return }
            // A loan that is returned wakes nobody.
            if memory.hasRoom(for: length) { return memoryWasFreed() }
            memory.giveUpGreediest(at: home.now)
            waitForMemory(memory, length)
        }
    }

    func memoryWasFreed() {
        waitsForMemory = false
        if let memoryTimer { home.cancel(memoryTimer) }
        memoryTimer = nil
        readNextTurn()
    }
}
