"""Sends, jobs, alarms, schedules and dead messages."""
