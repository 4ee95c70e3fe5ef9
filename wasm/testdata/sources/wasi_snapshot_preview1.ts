// The name of this file is the module that the function is imported from.
export declare function random_get(into: usize, size: usize): i32;
