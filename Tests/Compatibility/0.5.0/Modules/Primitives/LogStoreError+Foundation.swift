import Foundation
import LogCore

// A program may do this; a library leaves it to the program.
// swift-format-ignore: AvoidRetroactiveConformances
extension LogStoreError: @retroactive LocalizedError {
    public var errorDescription: String? { description }
}
