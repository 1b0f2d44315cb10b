/// A dictionary that gives each key a numbered place, for keys that are mostly looked up in the order in
/// which they were inserted, as the partitions of a fetch session are.
///
/// A lookup first tries the place that was found last and the one after it, and hashes only if both are wrong.
/// A key keeps its place until it is removed. A later key may then get that place.
public struct PlacedMap<Key: Hashable, Value> {
    @usableFromInline var places: [Key: Int] = [:]
    /// By place. A free place keeps its last key, and has no value.
    @usableFromInline var slots: [(key: Key, value: Value?)] = []
    @usableFromInline var free: [Int] = []
    @usableFromInline var last = 0

    @inlinable public init() {}

    @inlinable public var count: Int { places.count }
    @inlinable public var isEmpty: Bool { places.isEmpty }
    /// In no repeatable order.
    @inlinable public var keys: Dictionary<Key, Int>.Keys { places.keys }
    /// In the order of their places.
    @inlinable public var values: [Value] { slots.compactMap { $0.value } }

    @inlinable public mutating func place(of key: Key) -> Int? {
        if holds(key, at: last) { return last }
        guard let place = holds(key, at: last + 1) ? last + 1 : places[key] else { return nil }
        last = place
        return place
    }

    @inlinable func holds(_ key: Key, at place: Int) -> Bool {
        place < slots.count && slots[place].key == key && slots[place].value != nil
    }

    /// - Precondition: the place has been given out.
    @inlinable public func key(at place: Int) -> Key { slots[place].key }

    /// nil for a free place. It is for changing a value, not for inserting or removing one.
    @inlinable public subscript(at place: Int) -> Value? {
        // An accessor that yields allocates its frame unless it is inlined.
        @inline(__always) _read { yield place < slots.count ? slots[place].value : nil }
        @inline(__always) _modify { yield &slots[place].value }
    }

    @inlinable public subscript(key: Key) -> Value? {
        mutating get { place(of: key).flatMap { slots[$0].value } }
    }

    /// Adds a value, or replaces the key's own. Returns the key's place.
    @discardableResult @inlinable
    public mutating func insert(_ value: Value, forKey key: Key) -> Int {
        let place = places[key] ?? free.popLast() ?? slots.count
        if place == slots.count { slots.append((key, value)) } else { slots[place] = (key, value) }
        places[key] = place
        return place
    }

    @discardableResult @inlinable public mutating func removeValue(forKey key: Key) -> Value? {
        guard let place = places.removeValue(forKey: key) else { return nil }
        free.append(place)
        return slots[place].value.take()
    }
}

extension PlacedMap: Sendable where Key: Sendable, Value: Sendable {}
