/// How long a test waits for something that is certain to happen.
///
/// The deadline turns a hang into a failure. It is no measure of speed, so it is far longer than
/// anything takes on a busy machine.
package enum HangDeadline {
    package static let seconds = 120
    package static let milliseconds = Int64(seconds) * 1000
    /// For the timeout fields of requests.
    package static let requestMilliseconds = Int32(milliseconds)
}
