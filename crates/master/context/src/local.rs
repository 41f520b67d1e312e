//! State that services keep in one master's memory, such as queues, caches and settings.

use crate::MasterContext;
use parking_lot::Mutex;
use std::any::Any;
use std::sync::Arc;

/// At most one value of each type.
pub(crate) type Locals = Mutex<Vec<Arc<dyn Any + Send + Sync>>>;

impl MasterContext {
    /// Replaces this master's value of type `T`. Holders of the previous value keep it.
    pub fn set_local<T: Send + Sync + 'static>(&self, value: T) {
        let mut locals = self.locals.lock();
        locals.retain(|other| !other.is::<T>());
        locals.push(Arc::new(value));
    }

    /// Returns this master's value of type `T`, which is created on first use and is neither replicated nor
    /// persisted. `T::default` must not call this method.
    #[must_use]
    pub fn local<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        let mut locals = self.locals.lock();
        locals.iter().find_map(|value| Arc::clone(value).downcast().ok()).unwrap_or_else(|| {
            let value = Arc::<T>::default();
            locals.push(value.clone());
            value
        })
    }
}
