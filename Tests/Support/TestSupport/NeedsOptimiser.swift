internal import Foundation
package import Testing

extension Trait where Self == ConditionTrait {
    /// For the simulator's tests, which take hours without the optimiser. They also run if `APUS_TESTS` asks for them.
    package static var needsOptimiser: Self {
        #if DEBUG
        let isWanted = ProcessInfo.processInfo.environment["APUS_TESTS"] != nil
        #else
        let isWanted = true
        #endif
        return .enabled(
            if: isWanted, "it needs the optimised simulator: run scripts/test scenarios")
    }
}
