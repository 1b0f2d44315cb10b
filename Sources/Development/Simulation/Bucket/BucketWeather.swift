/// What goes wrong between the processes and a bucket. Used by the thread that runs the agenda.
final class BucketWeather {
    /// What may happen to a single call.
    enum Mishap: CaseIterable {
        case slow
        /// It fails, and does nothing.
        case refused
        /// It is carried out, and fails.
        case lostResponse
        /// It fails, and is carried out later.
        case late
        /// It succeeds, and is carried out again later.
        case twice
        /// A read gets fewer bytes, or a wrong bit. A listing gets a short or empty page, or a stale one.
        case cut, flipped
    }

    enum Outage: CaseIterable {
        /// Calls time out.
        case silent
        /// Calls fail at once.
        case unreachable
        case expiredCredentials
    }

    /// How many of a hundred calls have a mishap.
    var percent = 0
    /// By host.
    var outages: [String: Outage] = [:]
    /// Gets a call that is carried out, such as `GET key 0..<10`, and returns the milliseconds to add to its response.
    var extraDelay: (_ call: String) -> Int64 = { _ in 0 }
    /// Gets the key of each object that a process begins to write.
    var whenWriting: (String) -> Void = { _ in }
    /// Gets the number of calls that a process has open, whenever that grows.
    var whenCalling: (_ host: String, _ open: Int) -> Void = { _, _ in }
}
