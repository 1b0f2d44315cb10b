internal import CApusTLS

/// TLS on one connection. Used by its loop alone.
///
/// Reading may have to write, and writing to read, until both sides have agreed. So each remembers what
/// the socket has to be ready for before it is worth another try.
@safe final class TLSSession {
    /// What fits into one record of TLS.
    private static let recordBytes = 16 << 10

    /// nil once closed.
    private var open: UnsafeMutableRawPointer?
    private(set) var readingAwaitsWriting = false
    private(set) var writingAwaitsReading = false
    /// What is sent next, where it lies in several places.
    private var gathered: [UInt8] = []

    init(_ handle: UnsafeMutableRawPointer) {
        unsafe open = unsafe handle
    }

    deinit { close() }

    /// Sends a last alert, so call it before the socket is closed. By the time the last reference goes, the
    /// descriptor may belong to another connection.
    func close() {
        if let handle = unsafe open { unsafe apus_tls_close(handle) }
        unsafe open = nil
    }

    private var handle: UnsafeMutableRawPointer {
        guard let handle = unsafe open else { preconditionFailure("a closed TLS session was used") }
        return unsafe handle
    }

    /// Whether both sides have agreed.
    var isEstablished: Bool { unsafe apus_tls_is_established(handle) == 1 }

    /// The memory of records that wait for room in the socket. 0 when all that was given is reported as sent.
    var heldBytes: Int { unsafe apus_tls_held_bytes(handle) }

    /// The subject of the peer's certificate, which has been checked, as RFC 2253 writes it; nil where it has
    /// shown none.
    var peerName: String? {
        // The session keeps these bytes, and they are copied at once.
        let subject = unsafe apus_tls_peer_subject(handle)
        let der = unsafe Array(UnsafeRawBufferPointer(start: subject.data, count: subject.length))
        return der.isEmpty ? nil : DistinguishedName.text(of: der)
    }

    /// For a connection that has broken: why the peer refused our certificate, if it said so first.
    func unreadRefusal() -> String? {
        // The text is a constant.
        unsafe apus_tls_unread_refusal(handle).map { unsafe String(cString: $0) }
    }

    /// The likely causes of what OpenSSL reports in a handshake.
    static let handshakeHints = [
        "wrong version number": "check that the peer uses TLS",
        "unexpected eof while reading": "the peer has stopped, or does not use TLS",
    ]

    /// Why the last call failed.
    var problem: String {
        var text = [CChar](repeating: 0, count: 256)
        unsafe apus_tls_problem(handle, &text, text.count)
        return String(
            decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    enum Outcome {
        case done(Int)
        case wouldBlock
        /// TLS itself has got something, and there may be more at once.
        case goesOn
        case failed
    }

    func receive(into buffer: UnsafeMutableRawBufferPointer) -> Outcome {
        readingAwaitsWriting = false
        let result = unsafe apus_tls_read(handle, buffer.baseAddress, buffer.count)
        if result == APUS_TLS_WANTS_WRITE { readingAwaitsWriting = true }
        return outcome(result)
    }

    /// Sends from the first of `vectors`; short ones leave in one record, with what follows them.
    func send(_ vectors: UnsafeMutableBufferPointer<WriteVector>, count: Int) -> Outcome {
        writingAwaitsReading = false
        let first = unsafe vectors[0].memory
        let result: Int
        if count == 1 || first.count >= Self.recordBytes {
            result = unsafe apus_tls_write(handle, first.baseAddress, first.count)
        } else {
            gathered.removeAll(keepingCapacity: true)
            for index in 0..<count where gathered.count < Self.recordBytes {
                let part = unsafe vectors[index].memory
                unsafe gathered += part.prefix(Self.recordBytes - gathered.count)
            }
            result = unsafe gathered.withUnsafeBytes { bytes in
                unsafe apus_tls_write(handle, bytes.baseAddress, bytes.count)
            }
            if gathered.capacity > 0, result > 0 { gathered = [] }
        }
        if result == APUS_TLS_WANTS_READ { writingAwaitsReading = true }
        return outcome(result)
    }

    private func outcome(_ result: Int) -> Outcome {
        switch result {
        case 0...: .done(result)
        case APUS_TLS_FAILED: .failed
        case APUS_TLS_GOES_ON: .goesOn
        default: .wouldBlock
        }
    }
}
