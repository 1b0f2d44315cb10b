internal import Foundation

/// Blocks until `condition` holds. Throws at the `HangDeadline`, or when `condition` throws.
///
/// - Parameter what: is added to the error. It is evaluated only at the deadline.
@_disfavoredOverload  // Async code gets the other form, even if its condition never awaits.
package func eventually(
    _ what: @autoclosure () -> String = "", file: String = #fileID, line: Int = #line,
    _ condition: () throws -> Bool
) throws {
    let deadline = ContinuousClock.now + .seconds(HangDeadline.seconds)
    while try !condition() {
        guard .now < deadline else { throw DeadlinePassed(what: what(), file: file, line: line) }
        Thread.sleep(forTimeInterval: 0.001)
    }
}

/// Waits like the blocking form, but lets other tasks run meanwhile. It also throws when cancelled.
///
/// - Parameter pause: the time between two checks of `condition`.
package func eventually(
    _ what: @autoclosure () -> String = "", every pause: Duration = .milliseconds(2),
    file: String = #fileID, line: Int = #line, _ condition: () async throws -> Bool
) async throws {
    let deadline = ContinuousClock.now + .seconds(HangDeadline.seconds)
    while try await !condition() {
        guard .now < deadline else { throw DeadlinePassed(what: what(), file: file, line: line) }
        try await Task.sleep(for: pause)
    }
}

// This target cannot record an issue itself: a static build of the whole package has no `Testing`.
private struct DeadlinePassed: Error, CustomStringConvertible {
    let what: String
    let file: String
    let line: Int

    var description: String {
        "the condition at \(file):\(line) did not hold within \(HangDeadline.seconds) s"
            + (what.isEmpty ? "" : ": \(what)")
    }
}
