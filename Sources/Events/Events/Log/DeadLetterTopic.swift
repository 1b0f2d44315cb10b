package import LogCore

/// A topic that gets the records which a consumer could not handle.
package struct DeadLetterTopic: Sendable {
    let name: String
    let backend: any EventBackend

    /// Returns when the letters are durable. One that is too large is written without its contents.
    ///
    /// - Parameter letters: each with words for its record's place.
    package func write(_ letters: [(letter: NewRecord, origin: String)]) async throws {
        for (letter, origin) in try await rest(of: letters) {
            do {
                try await append([letter])
            } catch let refusal as EventLogError where refusal.kind == .tooLarge {
                try await append([letter.withoutContents])
                backend.reportLoss(
                    "\(origin) is too large for \(name), so its dead letter has no value; raise that topic's size limit"
                )
            }
        }
    }

    /// Tries several letters at once, and returns those that have to be written one by one.
    private func rest(of letters: [(letter: NewRecord, origin: String)]) async throws -> [(
        letter: NewRecord, origin: String
    )] {
        if letters.count < 2 { return letters }
        do {
            try await append(letters.map(\.letter))
            return []
        } catch let refusal as EventLogError where refusal.kind == .tooLarge {
            return letters
        }
    }

    private func append(_ letters: [NewRecord]) async throws {
        var output = EventOutput()
        for letter in letters { output.append(letter, to: name) }
        try await backend.append(output)
    }
}
