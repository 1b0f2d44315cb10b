/// Gives its elements back smallest first.
struct MinHeap<Element: Comparable> {
    private var elements: [Element] = []

    var min: Element? { elements.first }
    var count: Int { elements.count }

    mutating func insert(_ element: Element) {
        var index = elements.count
        elements.append(element)
        while index > 0, element < elements[(index - 1) / 2] {
            elements.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    mutating func removeMin() {
        guard let last = elements.popLast(), !elements.isEmpty else { return }
        replaceMin(with: last)
    }

    /// - Precondition: it is not empty.
    mutating func replaceMin(with element: Element) {
        elements[0] = element
        var index = 0
        while true {
            var child = 2 * index + 1
            if child + 1 < elements.count, elements[child + 1] < elements[child] { child += 1 }
            guard child < elements.count, elements[child] < element else { return }
            elements.swapAt(index, child)
            index = child
        }
    }
}

/// A number, ordered by a time.
struct Timed: Comparable {
    let time: Int64
    let number: Int

    static func < (left: Self, right: Self) -> Bool {
        (left.time, left.number) < (right.time, right.number)
    }
}
