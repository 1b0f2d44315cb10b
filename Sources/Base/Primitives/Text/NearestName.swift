/// Finds the name that was probably meant.
package enum NearestName {
    /// The candidate closest to `name`, if it is close enough to be a slip of the keyboard, else the shortest of
    /// which `name` is the first part. Of several equally close ones, the first.
    package static func find(_ name: String, among candidates: [String]) -> String? {
        let letters = Array(name.utf8.prefix(128))
        let tolerance = max(2, letters.count / 4)
        var best: (distance: Int, name: String)?
        for candidate in candidates {
            let other = Array(candidate.utf8)
            guard abs(other.count - letters.count) <= tolerance else { continue }
            let distance = distance(letters, other)
            if distance <= tolerance, distance < best?.distance ?? Int.max {
                best = (distance, candidate)
            }
        }
        return best?.name
            ?? candidates.filter { $0.hasPrefix("\(name).") }.min { $0.utf8.count < $1.utf8.count }
    }

    /// Letters to add, remove or replace, or neighbours to swap, to get from one to the other.
    private static func distance(_ left: [UInt8], _ right: [UInt8]) -> Int {
        var beforeLast: [Int] = []
        var last = Array(0...right.count)
        for i in 0..<left.count {
            var row = [i + 1]
            row.reserveCapacity(right.count + 1)
            for j in 0..<right.count {
                let same = left[i] == right[j]
                var cost = min(last[j + 1] + 1, row[j] + 1, last[j] + (same ? 0 : 1))
                if i > 0, j > 0, left[i] == right[j - 1], left[i - 1] == right[j] {
                    cost = min(cost, beforeLast[j - 1] + 1)
                }
                row.append(cost)
            }
            beforeLast = last
            last = row
        }
        return last[right.count]
    }
}
