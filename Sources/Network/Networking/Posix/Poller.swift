internal import CApusSockets

/// What a descriptor is ready for.
struct Readiness: OptionSet {
    let rawValue: UInt32

    /// There may be something to read: bytes, the peer's end of sending, or an error.
    static let readable = Readiness(rawValue: APUS_READABLE | APUS_PEER_ENDED)
    /// The peer sends no more. A poller that does not say so reports `readable` again instead.
    static let peerEnded = Readiness(rawValue: APUS_PEER_ENDED)
    static let writable = Readiness(rawValue: APUS_WRITABLE)
    /// The connection is over in both directions.
    static let broken = Readiness(rawValue: APUS_BROKEN)
    /// Reports changes only. Whoever asks for it reads or writes until that would block, and then calls
    /// `Poller.watchAgain`.
    static let changesOnly = Readiness(rawValue: APUS_CHANGES_ONLY)
}

/// A set of sockets to wait for: by epoll on Linux, and by poll in a portable build.
///
/// `@unchecked Sendable`: any thread may call `wake`, which touches only what never changes. The other
/// methods are for the loop's thread.
@safe final class Poller: @unchecked Sendable {
    private let set: OpaquePointer

    init() throws(NetworkError) {
        var created: OpaquePointer?
        let result = unsafe apus_poller_create(&created)
        guard let created = unsafe created else {
            throw .cannotStartLoop(reason: System.text(-result))
        }
        unsafe set = unsafe created
    }

    deinit { unsafe apus_poller_destroy(set) }

    /// Waits for events, `milliseconds` long at most, without bound when -1; returns how many came.
    func wait(milliseconds: CInt) -> Int {
        let count = unsafe apus_poller_wait(set, milliseconds)
        precondition(count >= 0, "cannot wait for sockets: \(System.text(-count))")
        return Int(count)
    }

    /// The tag and readiness of one of the events that came; nil for a wake-up, whose tag no
    /// `SlotTable` key reaches.
    func event(_ index: Int) -> (tag: UInt64, readiness: Readiness)? {
        let event = unsafe apus_poller_event(set, CInt(truncatingIfNeeded: index))
        return event.tag == .max ? nil : (event.tag, Readiness(rawValue: event.readiness))
    }

    /// Ends the wait under way or the next one.
    func wake() { unsafe apus_poller_wake(set) }

    func add(_ descriptor: CInt, _ readiness: Readiness, tag: UInt64) -> IOResult {
        System.io(unsafe apus_poller_add(set, descriptor, readiness.rawValue, tag))
    }

    func change(_ descriptor: CInt, _ readiness: Readiness, tag: UInt64) -> IOResult {
        System.io(unsafe apus_poller_change(set, descriptor, readiness.rawValue, tag))
    }

    func watchAgain(_ descriptor: CInt, for readiness: Readiness) {
        unsafe apus_poller_watch_again(set, descriptor, readiness.rawValue)
    }

    func remove(_ descriptor: CInt) { unsafe apus_poller_remove(set, descriptor) }

    func willClose(_ descriptor: CInt) { unsafe apus_poller_will_close(set, descriptor) }
}
